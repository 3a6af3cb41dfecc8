#include "cli/nodes/credentials_folder.h"

#include <chrono>
#include <filesystem>
#include <latch>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/read_file.h"
#include "tests/temporary_folder.h"

namespace grapevine::nodes {
namespace {

class CredentialsFolderTest : public ::testing::Test {
 protected:
  using Heads = std::vector<PublishedHead>;

  // Each file is a second newer than the one before.
  std::string Publish(const PublishedHead& head, const std::string& key) {
    std::string file = folder_.Publish(head, key).value();
    std::filesystem::last_write_time(file, now_ += std::chrono::seconds(1));
    return file;
  }

  const TemporaryFolder home_;
  const CredentialsFolder folder_{home_.path()};
  const PublishedHead a_{"uid-a", {"lab:1", MakeToken("a")}};
  const PublishedHead b_{"uid-b", {"lab:2", MakeToken("b")}};
  const PublishedHead c_{"uid-c", {"lab:3", MakeToken("c")}};
  std::filesystem::file_time_type now_ = std::filesystem::file_time_type::clock::now();
};

TEST_F(CredentialsFolderTest, JobsOfOneFolderKeepTheirOwnFiles) {
  EXPECT_EQ(folder_.FindByKey("/work"), Heads());
  EXPECT_EQ(ReadFile(Publish(a_, "/work")), "lab:1 --token " + a_.credentials.token + "\n");
  Publish(b_, "/work");
  Publish(b_, KeyOfSlurmJob("8"));
  Publish(c_, "/other");
  EXPECT_EQ(folder_.FindByKey("/work"), (Heads{b_, a_}));
  folder_.Withdraw(b_);
  EXPECT_EQ(folder_.FindByKey("/work"), Heads{a_});
  EXPECT_EQ(folder_.FindByRun("8"), Heads());
}

TEST_F(CredentialsFolderTest, FindsARunByItsWholeUidOrSlurmJob) {
  Publish(a_, "/work");
  Publish(a_, KeyOfSlurmJob("71"));
  Publish(b_, "/work");
  Publish(b_, KeyOfSlurmJob("7_1"));
  EXPECT_EQ(folder_.FindByRun("uid-a"), Heads{a_});
  EXPECT_EQ(folder_.FindByRun("71"), Heads{a_});
  EXPECT_EQ(folder_.FindByRun("7_1"), Heads{b_});
  for (const char* id : {"", "7", "uid", "a", "/work", "*"}) {
    EXPECT_EQ(folder_.FindByRun(id), Heads()) << id;
  }
}

TEST_F(CredentialsFolderTest, AResumedHeadIsFoundAtItsNewAddress) {
  const PublishedHead resumed{a_.uid, {"other:1", a_.credentials.token}};
  Publish(a_, "a step of Slurm");
  Publish(resumed, "/work");
  EXPECT_EQ(folder_.FindByRun(a_.uid), Heads{resumed});
  folder_.Withdraw(a_);
  EXPECT_EQ(folder_.FindByKey("/work"), Heads{resumed});
}

TEST_F(CredentialsFolderTest, SkipsDamagedAndUnfinishedFiles) {
  const std::string file = Publish(a_, "/work");
  std::filesystem::copy_file(file, file + ".Ab12Cd");
  std::filesystem::resize_file(file, 20);
  EXPECT_EQ(folder_.FindByKey("/work"), Heads());
}

TEST_F(CredentialsFolderTest, IsClosedToOtherUsers) {
  using std::filesystem::perms;
  const std::string path = folder_.Create().value();
  EXPECT_EQ(std::filesystem::status(path).permissions(), perms::owner_all);
  std::filesystem::permissions(path, perms::all);
  Publish(a_, "/work");
  EXPECT_EQ(std::filesystem::status(path).permissions(), perms::owner_all);
}

TEST_F(CredentialsFolderTest, NamesWhyItCannotBeWritten) {
  EXPECT_EQ(CredentialsFolder("").Publish(a_, "/work").status().message(), "HOME is not set");
  EXPECT_EQ(CredentialsFolder("").FindByKey("/work"), Heads());
  const std::string file = home_.Write("file", "");
  EXPECT_EQ(CredentialsFolder(file).Publish(a_, "/work").status().message(),
            "cannot create " + file + "/.grapevine: Not a directory");
}

TEST_F(CredentialsFolderTest, ChoosesTheOnlyHeadThatAnswers) {
  const auto check = [&](const JoinCredentials& each) {
    return each == b_.credentials   ? absl::InvalidArgumentError("b is gone")
           : each == c_.credentials ? absl::UnavailableError("c is gone")
                                    : absl::OkStatus();
  };
  EXPECT_EQ(ChooseHead({b_, a_, c_}, check).value(), a_);
  EXPECT_EQ(ChooseHead({b_, c_}, check).status(), absl::UnavailableError("b is gone"));
}

TEST_F(CredentialsFolderTest, ListsSeveralRunningJobsWithoutTheirTokens) {
  std::latch in_parallel(3);
  const auto check = [&](const JoinCredentials& each) {
    in_parallel.arrive_and_wait();
    return each == b_.credentials ? absl::UnavailableError("gone") : absl::OkStatus();
  };
  EXPECT_EQ(ChooseHead({c_, b_, a_}, check).status(),
            absl::InvalidArgumentError("found 2 running jobs; choose one:\n"
                                       "  grapevine join --run uid-c  # the head at lab:3\n"
                                       "  grapevine join --run uid-a  # the head at lab:1"));
}

}  // namespace
}  // namespace grapevine::nodes
