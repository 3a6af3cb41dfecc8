#include "operator/authority/authority.h"

#include <vector>

#include "cli/local/api_server.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/operator/controller/forwarding_client.h"

namespace grapevine::authority {
namespace {

using ::testing::HasSubstr;

constexpr char kSpace[] = "grapevine-system";
constexpr char kUri[] = "spiffe://grapevine.dev/ns/default/job/u/member/1";

class AuthorityTest : public ::testing::Test {
 protected:
  AuthorityOptions Options() {
    return {.name_space = kSpace,
            .wall = [this] { return now_; },
            .leaf_lifetime = std::chrono::hours(2)};
  }

  api::WallTime now_ = std::chrono::system_clock::from_time_t(1'800'000'000);
  local::ApiServer server_;
};

TEST_F(AuthorityTest, WhoComesFirstMakesItTheOthersReadIt) {
  Authority first(&server_, Options());
  EXPECT_EQ(first.trusted(), "");
  EXPECT_FALSE(first.server().ok());
  ASSERT_TRUE(first.Load().ok());
  Authority second(&server_, Options());
  ASSERT_TRUE(second.Load().ok());
  EXPECT_NE(first.trusted(), "");
  EXPECT_EQ(first.trusted(), second.trusted());
}

TEST_F(AuthorityTest, OfManyAtOnceOneIsKept) {
  std::vector<std::unique_ptr<Authority>> all;
  all.reserve(6);
  for (int i = 0; i < 6; ++i) all.push_back(std::make_unique<Authority>(&server_, Options()));
  std::vector<std::jthread> threads;
  threads.reserve(all.size());
  for (auto& each : all) {
    threads.emplace_back([&each] { EXPECT_TRUE(each->Load().ok()); });
  }
  threads.clear();
  for (auto& each : all) EXPECT_EQ(each->trusted(), all[0]->trusted());
}

TEST_F(AuthorityTest, IsRenewedInTheSecretForAll) {
  Authority first(&server_, Options());
  Authority second(&server_, Options());
  ASSERT_TRUE(first.Load().ok());
  ASSERT_TRUE(second.Load().ok());
  const std::string before = first.trusted();
  now_ += std::chrono::hours(24 * 310);
  ASSERT_TRUE(first.Load().ok());
  ASSERT_TRUE(second.Load().ok());
  EXPECT_TRUE(first.trusted().starts_with(before));
  EXPECT_GT(first.trusted().size(), before.size());
  EXPECT_EQ(first.trusted(), second.trusted());
}

TEST_F(AuthorityTest, OneThatIsDeletedComesBackAsItWas) {
  Authority authority(&server_, Options());
  ASSERT_TRUE(authority.Load().ok());
  const std::string before = authority.trusted();
  ASSERT_TRUE(server_.Delete(kSecrets, kSpace, kSecretName, {}).ok());
  ASSERT_TRUE(authority.Load().ok());
  EXPECT_EQ(authority.trusted(), before);
  EXPECT_TRUE(server_.Get(kSecrets, kSpace, kSecretName).ok());
}

TEST_F(AuthorityTest, CertifiesForATimeAndSaysWhenToAskAgain) {
  Authority authority(&server_, Options());
  ASSERT_TRUE(authority.Load().ok());
  const std::string key = *MakeKey();
  const auto made = authority.Certify(*MakeRequest(key), kUri);
  ASSERT_TRUE(made.ok()) << made.status();
  EXPECT_TRUE(CheckPair({.key = key, .certificate = made->certificate}).ok());
  EXPECT_EQ(made->trusted, authority.trusted());
  EXPECT_EQ(made->renew_in, 3600s);
  EXPECT_EQ(ValidityOf(made->certificate)->until, now_ + std::chrono::hours(2));
  EXPECT_EQ(authority.Certify("no request", kUri).status().code(),
            absl::StatusCode::kInvalidArgument);
}

TEST_F(AuthorityTest, TheServersOwnIsRenewedAfterHalfOfItsLife) {
  Authority authority(&server_, Options());
  ASSERT_TRUE(authority.Load().ok());
  const KeyAndCertificate first = *authority.server();
  now_ += std::chrono::minutes(59);
  EXPECT_EQ(*authority.server(), first);
  now_ += std::chrono::minutes(1);
  EXPECT_NE(*authority.server(), first);
}

TEST_F(AuthorityTest, ASecretOfSomethingElseIsNotTouched) {
  const nlohmann::json foreign = {{"apiVersion", "v1"},
                                  {"kind", "Secret"},
                                  {"metadata", {{"name", kSecretName}, {"namespace", kSpace}}},
                                  {"data", {{"password", "aGk="}}}};
  ASSERT_TRUE(server_.Create(kSecrets, foreign).ok());
  Authority authority(&server_, Options());
  const absl::Status status = authority.Load();
  EXPECT_EQ(status.code(), absl::StatusCode::kInvalidArgument);
  EXPECT_THAT(std::string(status.message()),
              HasSubstr("Secret grapevine-system/grapevine-authority: data.tls.key"));
  EXPECT_EQ(server_.Get(kSecrets, kSpace, kSecretName)->at("data"), foreign.at("data"));
}

class DenyingClient final : public controller::ForwardingClient {
 public:
  using ForwardingClient::ForwardingClient;
  Answer Create(const controller::Resource&, const nlohmann::json&) override {
    return absl::PermissionDeniedError("secrets is forbidden");
  }
};

TEST_F(AuthorityTest, AMissingRightIsSaidSo) {
  DenyingClient client(server_);
  Authority authority(&client, Options());
  const absl::Status status = authority.Load();
  EXPECT_EQ(status.code(), absl::StatusCode::kPermissionDenied);
  EXPECT_THAT(std::string(status.message()), HasSubstr("secrets is forbidden"));
}

}  // namespace
}  // namespace grapevine::authority
