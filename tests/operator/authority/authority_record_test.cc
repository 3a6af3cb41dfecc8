#include "operator/authority/authority_record.h"

#include <filesystem>

#include "absl/strings/escaping.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/read_file.h"

namespace grapevine::authority {
namespace {

using nlohmann::json;
using ::testing::HasSubstr;

const api::WallTime kNow = std::chrono::system_clock::from_time_t(1'800'000'000);
constexpr auto kDay = std::chrono::hours(24);
constexpr AuthorityTimes kTimes{
    .lifetime = 100 * kDay, .make_before = 40 * kDay, .use_before = 20 * kDay};

AuthorityRecord First() { return *Renewed(std::nullopt, kNow, kTimes); }

TEST(AuthorityRecordTest, TheFirstOneSignsAlone) {
  const AuthorityRecord first = First();
  EXPECT_TRUE(CheckPair(first.current).ok());
  EXPECT_FALSE(first.next);
  EXPECT_EQ(Trusted(first), first.current.certificate);
  EXPECT_EQ(ValidityOf(first.current.certificate)->until, kNow + kTimes.lifetime);
}

TEST(AuthorityRecordTest, TheNextIsTrustedBeforeItSignsAndTheOldOneUntilItEnds) {
  const AuthorityRecord first = First();
  EXPECT_EQ(*Renewed(first, kNow + 59 * kDay, kTimes), first);

  const AuthorityRecord made = *Renewed(first, kNow + 60 * kDay, kTimes);
  EXPECT_EQ(made.current, first.current);
  ASSERT_TRUE(made.next);
  EXPECT_EQ(Trusted(made), first.current.certificate + made.next->certificate);
  EXPECT_EQ(*Renewed(made, kNow + 79 * kDay, kTimes), made);

  const AuthorityRecord used = *Renewed(made, kNow + 80 * kDay, kTimes);
  EXPECT_EQ(used.current, *made.next);
  EXPECT_FALSE(used.next);
  EXPECT_EQ(Trusted(used), made.next->certificate + first.current.certificate);

  const AuthorityRecord over = *Renewed(used, kNow + 100 * kDay, kTimes);
  EXPECT_EQ(Trusted(over), made.next->certificate);
}

TEST(AuthorityRecordTest, OneThatNobodyLookedAfterInTimeIsReplacedAtOnce) {
  const AuthorityRecord first = First();
  const AuthorityRecord late = *Renewed(first, kNow + 200 * kDay, kTimes);
  EXPECT_NE(late.current, first.current);
  EXPECT_EQ(Trusted(late), late.current.certificate);
}

TEST(AuthorityRecordTest, SurvivesTheSecret) {
  AuthorityRecord record = First();
  const auto round_trip = [&] { return FromSecret({{"data", ToSecretData(record)}}); };
  ASSERT_TRUE(round_trip().ok()) << round_trip().status();
  EXPECT_EQ(*round_trip(), record);
  record.next = First().current;
  record.previous = First().current.certificate;
  ASSERT_TRUE(round_trip().ok()) << round_trip().status();
  EXPECT_EQ(*round_trip(), record);
}

TEST(AuthorityRecordTest, OpensWhatEachReleaseHasWritten) {
  const AuthorityRecord record{
      .current = First().current, .next = First().current, .previous = First().current.certificate};
  RecordProperty("written", ToSecretData(record).dump(1));  // tests/promises/record.py keeps it
  int releases = 0;
  const std::string stored = GRAPEVINE_SOURCE_ROOT "/tests/promises/stored";
  for (const auto& release : std::filesystem::directory_iterator(stored)) {
    const std::filesystem::path file = release.path() / "authority.json";
    if (!exists(file)) continue;
    ++releases;
    const auto opened = FromSecret({{"data", json::parse(ReadFile(file))}});
    ASSERT_TRUE(opened.ok()) << file << opened.status();
    EXPECT_TRUE(opened->next) << file;
    EXPECT_NE(opened->previous, "") << file;
  }
  EXPECT_GT(releases, 0);
}

TEST(AuthorityRecordTest, WhatIsWrongWithTheSecretIsNamed) {
  const AuthorityRecord record = First();
  const json good = {{"data", ToSecretData(record)}};
  const auto with = [&](const char* entry, const json& value) {
    json changed = good;
    changed["data"][entry] = value;
    return changed;
  };
  const std::string other = absl::Base64Escape(First().current.key);
  const struct {
    json secret;
    const char* reason;
  } cases[] = {
      {json::object(), "data must be a mapping"},
      {json(3), "data must be a mapping"},
      {{{"data", json::object()}}, "data.tls.key and data.tls.crt"},
      {with("version", absl::Base64Escape("2")), "data.version must be 1, got 2: a later release"},
      {with("tls.key", "%%%"), "data.tls.key must be base64 text"},
      {with("tls.crt", 7), "data.tls.crt must be base64 text"},
      {with("tls.key", other), "the certificate is for another key"},
      {with("next.key", other), "data.next.key and data.next.crt"},
      {with("previous.crt", other), "data.previous.crt must be a certificate"},
  };
  for (const auto& bad : cases) {
    const absl::Status status = FromSecret(bad.secret).status();
    EXPECT_EQ(status.code(), absl::StatusCode::kInvalidArgument) << bad.secret;
    EXPECT_THAT(std::string(status.message()), HasSubstr(bad.reason));
    EXPECT_THAT(std::string(status.message()), ::testing::Not(HasSubstr("PRIVATE")));
  }
}

}  // namespace
}  // namespace grapevine::authority
