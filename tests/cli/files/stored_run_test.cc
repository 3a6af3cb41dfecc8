#include "cli/files/stored_run.h"

#include <chrono>
#include <filesystem>

#include "api/object_meta.h"
#include "base/host_name.h"
#include "cli/files/run_lock.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/cli/files/fake_checkpoint.h"
#include "tests/temporary_folder.h"

namespace grapevine::files {
namespace {

class StoredRunTest : public ::testing::Test {
 protected:
  static std::string Uid(const std::string& start) {
    return start + "-0000-0000-0000-000000000000";
  }

  RunFolder Store(const std::string& start, const RunRecord& record) const {
    temporary_.Write(Uid(start) + "/grapevine-run.json", ToJson(record).dump());
    return RunFolder(temporary_.path() + "/" + Uid(start));
  }
  // Its title, or the error.
  std::string Found(const std::string& run) const {
    const auto found = FindRun(run, temporary_.path());
    return found.ok() ? found->Title() : std::string(found.status().message());
  }

  const TemporaryFolder temporary_;
};

TEST_F(StoredRunTest, ARunIsFoundByNamePrefixOrPath) {
  EXPECT_THAT(Found(""), testing::StartsWith("there are no runs in "));
  const RunFolder first = Store("abcd1111", {.name = "first", .started = "2020"});
  Store("abcd2222", {.name = "second", .started = "2022"});
  Store("ffff3333", {.name = "abcd2", .started = "2021"});
  const std::string checkpoint = temporary_.Write(first.uid() + "/007.safetensors", "");
  for (const std::string& run :
       std::vector<std::string>{"first", "abcd1", first.uid(), first.path() + "/", checkpoint,
                                first.parent() + "/first"}) {
    EXPECT_EQ(Found(run), "first") << run;
  }
  temporary_.Write(Uid("99999999") + "/000000000000007.safetensors", "just copied");
  EXPECT_EQ(Found(""), "second");
  EXPECT_EQ(Found("abcd2"), "abcd2");
  EXPECT_THAT(Found("abcd"), testing::HasSubstr(Uid("abcd1111") + ", " + Uid("abcd2222")));
  EXPECT_THAT(Found("fff"), testing::EndsWith("the latest are 99999999, second, abcd2, first"));
  EXPECT_THAT(Found("frist"), testing::EndsWith("did you mean first?"));
  EXPECT_THAT(Found(temporary_.path()), testing::HasSubstr("is not a run's folder"));
}

TEST_F(StoredRunTest, OnlyAWholeNameUidOrPathIsExact) {
  const RunFolder first = Store("abcd1111", {.name = "first"});
  const RunFolder linked = Store("ffff2222", {.name = "linked"});
  const std::string root = temporary_.path();
  std::filesystem::rename(linked.path(), root + "/moved");
  std::filesystem::create_symlink("moved", linked.path());
  std::filesystem::create_symlink(first.uid(), root + "/latest");
  const std::string checkpoint = temporary_.Write(first.uid() + "/000000000000007.safetensors", "");
  std::filesystem::copy(first.path(), root + "/copy");
  for (const std::string& run :
       {std::string("first"), first.uid(), first.path(), first.path() + "/", first.path() + "/.",
        root + "/first", root + "/latest"}) {
    EXPECT_EQ(FindExactRun(run, root).value().record.name, "first") << run;
  }
  for (const std::string& run : {std::string("linked"), linked.path(), linked.path() + "/"}) {
    EXPECT_EQ(FindExactRun(run, root).value().folder.uid(), linked.uid()) << run;
  }
  for (const std::string& run :
       {std::string(), std::string("abcd"), std::string("abcd1111"), std::string("copy"),
        root + "/abcd", root + "/copy", root, checkpoint}) {
    EXPECT_FALSE(FindExactRun(run, root).ok()) << run;
  }
}

TEST_F(StoredRunTest, TheNewestCheckpointHasTheMostSamplesAndIsNoCopyIfItCanBe) {
  const RunFolder folder = Store("00000001", {});
  const auto write = [&](const std::string& name, const std::string& content) {
    return temporary_.Write(folder.uid() + "/" + name + ".safetensors", content);
  };
  write("000000000000010", FakeCheckpoint(folder.uid(), 10));
  write("999999999999999", FakeCheckpoint(folder.uid(), 10));
  write("000000000000090", FakeCheckpoint("another job", 90));
  write("model", FakeCheckpoint("", 0));
  const std::string renamed = write("best", FakeCheckpoint(folder.uid(), 20));
  EXPECT_EQ(ReadRun(folder).Checkpoint().value(), renamed);
  EXPECT_TRUE(FindRun(renamed, "")->MeansNewest());
  const std::string own = write("000000000000020", FakeCheckpoint(folder.uid(), 20));
  EXPECT_EQ(ReadRun(folder).Checkpoint().value(), own);
  const std::string damaged = write("000000000000030", "");
  EXPECT_EQ(ReadRun(folder).Checkpoint().value(), damaged);
}

TEST_F(StoredRunTest, OldAndDamagedRunsAreListedAndOtherFoldersAreNot) {
  Store("00000001", {.name = "whole", .started = "2020", .state = "Succeeded"});
  temporary_.Write(Uid("00000002") + "/000000000000016.safetensors", "");
  temporary_.Write(Uid("00000003") + "/grapevine-run.json", "{");
  temporary_.Write(Uid("00000004") + "/of-another-program", "");
  temporary_.Write(Uid("00000005"), "a file");
  temporary_.Write("best/000000000000016.safetensors", "");
  std::filesystem::create_symlink(Uid("00000001"), temporary_.path() + "/latest");
  std::vector<std::string> listed;
  for (const StoredRun& run : ListRuns(temporary_.path()).value()) {
    listed.push_back(run.Title() + " " + run.record.state + (run.problem.ok() ? "" : "!"));
  }
  EXPECT_THAT(listed, testing::UnorderedElementsAre("whole Succeeded", "00000002 Unknown",
                                                    "00000003 Damaged!"));
  EXPECT_FALSE(FindRun(temporary_.path() + "/best", "")->is_own_folder);
  EXPECT_THAT(Found(temporary_.path() + "/" + Uid("00000004")), testing::HasSubstr("not a run's"));
}

TEST_F(StoredRunTest, ARunThatHasEndedWithoutSayingSoHasCrashed) {
  const auto state = [this](const std::string& host, Duration silence) {
    const std::string updated = api::FormatMicroTime(std::chrono::system_clock::now() - silence);
    return ReadRun(Store("00000001", {.host = host, .updated = updated, .state = kRunningState}))
        .record.state;
  };
  EXPECT_EQ(state(HostName(), 0s), "Crashed");
  EXPECT_EQ(state("a node whose lock is not seen here", 0s), "Running");
  EXPECT_EQ(state("a node whose lock is not seen here", 3600s), "Crashed");
  const auto lock = RunLock::Acquire(Store("00000001", {}));
  EXPECT_EQ(state(HostName(), 3600s), "Running");
}

TEST(ShellWords, QuotesWhatAShellWouldChange) {
  EXPECT_EQ(ShellWords({"python", "a/b.py", "--lr=1e-3", "", "it's $HOME"}),
            R"(python a/b.py --lr=1e-3 '' 'it'\''s $HOME')");
}

}  // namespace
}  // namespace grapevine::files
