#include "cli/nodes/fingerprints.h"

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/temporary_folder.h"

namespace grapevine::nodes {
namespace {

std::string Said(const absl::Status& status) { return std::string(status.message()); }

TEST(Fingerprints, AScriptThatDiffersOrIsMissingIsNamed) {
  const TemporaryFolder folder;
  const std::string script = folder.Write("train.py", "rate = 1");
  folder.Write("out.log", "");
  const nlohmann::json container = {{"workingDir", folder.path()},
                                    {"command", {"sh", "-c", "python train.py --log out.log", 7}}};
  const Fingerprints of_run = OfScript({{"spec", {{"containers", {container}}}}});
  EXPECT_THAT(of_run, ::testing::ElementsAre(::testing::Key(script)));
  EXPECT_TRUE(CheckScript(of_run).ok());
  folder.Write("train.py", "rate = 2");
  EXPECT_THAT(Said(CheckScript(of_run)), ::testing::HasSubstr("train.py differs"));
  std::filesystem::remove(script);
  EXPECT_THAT(Said(CheckScript(of_run)), ::testing::HasSubstr("train.py: no such file"));
}

TEST(Fingerprints, ADatasetMayLackWhatIsBesideIt) {
  const TemporaryFolder first, second;
  first.Write("batches/1.bin", "data");
  first.Write("README", "words");
  const Fingerprints of_run = OfDataset(first.path());
  EXPECT_THAT(Said(CheckDataset(of_run, second.path())), ::testing::HasSubstr("--dataset-path"));
  second.Write("batches/1.bin", "data");
  EXPECT_TRUE(CheckDataset(of_run, second.path()).ok());
  second.Write("batches/1.bin", "date");
  EXPECT_THAT(Said(CheckDataset(of_run, second.path())), ::testing::HasSubstr("1.bin differs"));
}

TEST(Fingerprints, ADatasetOfDeepFoldersOnlyHasToExist) {
  const TemporaryFolder folder;
  folder.Write("train/cat/1.jpg", "cat");
  EXPECT_THAT(OfDataset(folder.path()), ::testing::IsEmpty());
  EXPECT_TRUE(CheckDataset({}, folder.path()).ok());
  EXPECT_FALSE(CheckDataset({}, folder.path() + "/none").ok());
}

}  // namespace
}  // namespace grapevine::nodes
