#include "cli/nodes/join_credentials.h"

#include <random>

#include "cli/files/private_write.h"
#include "cli/nodes/head_state.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/temporary_folder.h"

namespace grapevine::nodes {
namespace {

TEST(JoinCredentials, ATokenBelongsToOneAuthorityAndOneRun) {
  const std::string token = MakeToken("ours");
  EXPECT_TRUE(IsTokenOf(token, "ours"));
  EXPECT_FALSE(IsTokenOf(token, "theirs"));
  EXPECT_FALSE(IsTokenOf("", "ours"));
  EXPECT_NE(token, MakeToken("ours"));
}

TEST(JoinCredentials, WrongPartsAreNamedWithoutTheToken) {
  const std::string token = MakeToken("ours");
  EXPECT_TRUE(CheckCredentials({"[::1]:7070", token}).ok());
  for (const char* address : {"", "lab", ":7070", "lab:", "lab:0", "lab:1-2", "lab:70000"}) {
    EXPECT_THAT(std::string(CheckCredentials({address, token}).message()),
                ::testing::HasSubstr("HOST:PORT"))
        << address;
  }
  EXPECT_FALSE(CheckCredentials({"::1:7070", token}).ok());
  const std::string message(CheckCredentials({"lab:7070", token + "\n"}).message());
  EXPECT_THAT(message, ::testing::MatchesRegex("--token must be .*, got 33 characters"));
  EXPECT_EQ(message.find(token), std::string::npos);
}

TEST(JoinCredentials, OnlyItsUserCanReadTheFile) {
  const TemporaryFolder home;
  const JoinCredentials credentials{"lab:7070", MakeToken("ours")};
  const std::string file = home.path() + "/folder/file";
  EXPECT_EQ(ReadCredentials(file), std::nullopt);
  ASSERT_TRUE(files::WritePrivately(file, ToArguments(credentials)).ok());
  EXPECT_EQ(ReadCredentials(file), credentials);
  using std::filesystem::perms;
  EXPECT_EQ(std::filesystem::status(file).permissions(), perms::owner_read | perms::owner_write);
  EXPECT_FALSE(files::WritePrivately(file + "/below", "").ok());
}

TEST(JoinCredentials, ATokenFileHasATokenOrIsOneThatTheHeadWrites) {
  const TemporaryFolder folder;
  const auto read = [&](const std::string& text) {
    return ReadTokenFile(folder.Write("file", text));
  };
  const JoinCredentials both{"lab:7070", MakeToken("ours")};
  const JoinCredentials alone{.token = both.token};
  EXPECT_EQ(read(both.token).value(), alone);
  EXPECT_EQ(read(" " + both.token + "\r\n").value(), alone);
  EXPECT_EQ(read(ToArguments(both) + "\n").value(), both);
  EXPECT_EQ(read(SerializeHeadState({.token = both.token})).value(), alone);
  for (const std::string& text : {std::string(), both.token + "0", "lab --token " + both.token}) {
    const std::string message(read(text).status().message());
    EXPECT_THAT(message, ::testing::StartsWith("--token-file: the content of " + folder.path()));
    EXPECT_EQ(message.find(both.token), std::string::npos);
  }
  EXPECT_EQ(ReadTokenFile(folder.path()).status().message(),
            "--token-file: cannot read " + folder.path() + ": Is a directory");
  EXPECT_THAT(std::string(ReadTokenFile(folder.path() + "/none").status().message()),
              ::testing::EndsWith("No such file or directory"));
}

TEST(JoinCredentials, ADamagedFileHasAValidOneOrNone) {
  const TemporaryFolder home;
  std::mt19937 rng(1);
  for (int i = 0; i < 500; ++i) {
    std::string text = ToArguments({"lab:7070", std::string(32, 'a')});
    text[rng() % text.size()] = static_cast<char>(rng());
    if (i % 2 == 0) text.resize(rng() % text.size());
    const auto read = ReadCredentials(home.Write("file", text));
    EXPECT_TRUE(!read || (CheckCredentials(*read).ok() && i % 2 == 1)) << text;
  }
}

}  // namespace
}  // namespace grapevine::nodes
