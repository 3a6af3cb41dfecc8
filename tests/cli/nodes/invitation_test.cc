#include "cli/nodes/invitation.h"

#include <random>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/temporary_folder.h"

namespace grapevine::nodes {
namespace {

TEST(Invitation, ATokenBelongsToOneAuthorityAndOneRun) {
  const std::string token = MakeToken("ours");
  EXPECT_TRUE(IsTokenOf(token, "ours"));
  EXPECT_FALSE(IsTokenOf(token, "theirs"));
  EXPECT_FALSE(IsTokenOf("", "ours"));
  EXPECT_NE(token, MakeToken("ours"));
}

TEST(Invitation, WrongPartsAreNamedWithoutTheToken) {
  const std::string token = MakeToken("ours");
  EXPECT_TRUE(CheckInvitation({"[::1]:7070", token}).ok());
  for (const char* address : {"", "lab", ":7070", "lab:", "lab:0", "lab:1-2", "lab:70000"}) {
    EXPECT_THAT(std::string(CheckInvitation({address, token}).message()),
                ::testing::HasSubstr("HOST:PORT"))
        << address;
  }
  EXPECT_FALSE(CheckInvitation({"::1:7070", token}).ok());
  const std::string message(CheckInvitation({"lab:7070", token + "\n"}).message());
  EXPECT_THAT(message, ::testing::StartsWith("--token: found 33 characters"));
  EXPECT_EQ(message.find(token), std::string::npos);
}

TEST(Invitation, OnlyItsUserCanReadTheFile) {
  const TemporaryFolder home;
  const Invitation invitation{"lab:7070", MakeToken("ours")};
  const std::string file = InvitationFile(home.path(), "/work");
  EXPECT_EQ(ReadInvitation(file), std::nullopt);
  ASSERT_TRUE(WritePrivately(file, ToArguments(invitation)).ok());
  EXPECT_EQ(ReadInvitation(file), invitation);
  EXPECT_EQ(ReadInvitation(InvitationFile(home.path(), "/other")), std::nullopt);
  using std::filesystem::perms;
  EXPECT_EQ(std::filesystem::status(file).permissions(), perms::owner_read | perms::owner_write);
  EXPECT_FALSE(WritePrivately(file + "/below", "").ok());
}

TEST(Invitation, ADamagedFileHasAValidOneOrNone) {
  const TemporaryFolder home;
  std::mt19937 rng(1);
  for (int i = 0; i < 500; ++i) {
    std::string text = ToArguments({"lab:7070", std::string(32, 'a')});
    text[rng() % text.size()] = static_cast<char>(rng());
    if (i % 2 == 0) text.resize(rng() % text.size());
    const auto read = ReadInvitation(home.Write("file", text));
    EXPECT_TRUE(!read || (CheckInvitation(*read).ok() && i % 2 == 1)) << text;
  }
}

}  // namespace
}  // namespace grapevine::nodes
