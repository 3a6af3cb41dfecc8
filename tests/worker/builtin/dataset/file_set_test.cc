#include "worker/builtin/dataset/file_set.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <array>

#include "tests/worker/builtin/dataset/test_folder.h"
#include "worker/train/random_stream.h"

namespace grapevine::dataset {
namespace {

using testing::AllOf;
using testing::ElementsAre;
using testing::HasSubstr;

using Names = std::vector<std::string>;

constexpr std::array<std::string_view, 2> kWanted = {"train-images-idx3-ubyte",
                                                     "train-labels-idx1-ubyte"};

absl::StatusOr<Names> Choose(const Names& files) { return ChooseFiles("/d", files, kWanted); }

std::string Refusal(const Names& files) { return std::string(Choose(files).status().message()); }

TEST(FileSetTest, FindsEachSpelling) {
  for (const Names& files : {
           Names{"train-images-idx3-ubyte", "train-labels-idx1-ubyte"},
           Names{"train-images-idx3-ubyte.gz", "train-labels-idx1-ubyte"},
           Names{"train-images.idx3-ubyte", "train-labels.idx1-ubyte"},
           Names{"train-images-idx3-ubyte (1).gz", "train-labels-idx1-ubyte(12)"},
           Names{"MNIST/raw/train-images-idx3-ubyte", "MNIST/raw/train-labels-idx1-ubyte.gz"},
           Names{"train-images-idx3-ubyte/train-images-idx3-ubyte",
                 "train-labels-idx1-ubyte/train-labels-idx1-ubyte"},
           Names{"a/train-images.idx3-ubyte/train-images-idx3-ubyte", "a/train-labels.idx1-ubyte"},
       }) {
    const auto chosen = Choose(files);
    ASSERT_TRUE(chosen.ok()) << chosen.status();
    EXPECT_THAT(*chosen, ElementsAre("/d/" + files[0], "/d/" + files[1]));
  }
}

TEST(FileSetTest, TakesTheNearestFolderThatHasThemAll) {
  const auto chosen =
      Choose({"a/raw/train-images-idx3-ubyte", "a/raw/train-labels-idx1-ubyte",
              "b/train-images-idx3-ubyte", "b/train-images-idx3-ubyte.gz",
              "b/train-images.idx3-ubyte", "b/train-labels-idx1-ubyte", "train-images-idx3-ubyte"});
  ASSERT_TRUE(chosen.ok()) << chosen.status();
  EXPECT_THAT(*chosen, ElementsAre("/d/b/train-images-idx3-ubyte", "/d/b/train-labels-idx1-ubyte"));
}

TEST(FileSetTest, TwoDataSetsAreNotConfused) {
  const auto chosen = Choose(
      {"FashionMNIST/raw/train-images-idx3-ubyte", "FashionMNIST/raw/train-labels-idx1-ubyte",
       "MNIST/raw/train-images-idx3-ubyte", "MNIST/raw/train-labels-idx1-ubyte"});
  EXPECT_EQ(chosen.status().code(), absl::StatusCode::kInvalidArgument);
  EXPECT_THAT(std::string(chosen.status().message()),
              HasSubstr("/d: both FashionMNIST/raw and MNIST/raw contain train-images-idx3-ubyte"));
}

TEST(FileSetTest, SaysWhatIsMissing) {
  EXPECT_THAT(Refusal({"MNIST/raw/train-images-idx3-ubyte", "train.csv"}),
              HasSubstr("/d/MNIST/raw/train-labels-idx1-ubyte: no such file"));
  EXPECT_THAT(Refusal({}), AllOf(HasSubstr("/d/train-images-idx3-ubyte: no such file"),
                                 HasSubstr("the directory is empty")));
  EXPECT_THAT(Refusal({"a.csv", "archive (2).zip"}), HasSubstr("unpack archive (2).zip first"));
  EXPECT_THAT(Refusal({"a", "b", "c", "d", "e", "f"}),
              HasSubstr("the directory contains a, b, c, d, e and others"));
}

// Names put together from pieces that mean something: what is chosen was there, and is of one
// folder.
TEST(FileSetTest, ChoosesOnlyWhatIsThere) {
  constexpr std::array<const char*, 12> kPieces = {"train-images-idx3-ubyte",
                                                   "train-labels-idx1-ubyte",
                                                   "train-images.idx3-ubyte",
                                                   "train-labels.idx1-ubyte",
                                                   ".gz",
                                                   " (1)",
                                                   "(",
                                                   ")",
                                                   "/",
                                                   "a/",
                                                   "b/",
                                                   "."};
  train::RandomStream random(3);
  int chosen_sets = 0;
  for (int round = 0; round < 20'000; ++round) {
    Names files;
    for (uint64_t n = random.Below(8); n > 0; --n) {
      std::string name = random.Below(2) == 0 ? "" : kPieces[8 + random.Below(3)];
      for (uint64_t pieces = 1 + random.Below(3); pieces > 0; --pieces) {
        name += kPieces[random.Below(random.Below(4) == 0 ? 12 : 4)];
      }
      if (name.front() != '/') files.push_back(name);
    }
    const auto chosen = Choose(files);
    if (!chosen.ok()) {
      EXPECT_THAT(std::string(chosen.status().message()), HasSubstr("/d"));
      continue;
    }
    ++chosen_sets;
    ASSERT_EQ(chosen->size(), 2u);
    for (const std::string& path : *chosen) {
      EXPECT_NE(std::ranges::find(files, path.substr(3)), files.end()) << path;
    }
  }
  EXPECT_GT(chosen_sets, 100);
}

TEST(FileSetTest, ReadsFoldersButNoHiddenOnes) {
  const TestFolder folder;
  folder.Write(".cache/train-images-idx3-ubyte", {1});
  folder.Write(".cache/train-labels-idx1-ubyte", {1});
  folder.Write("MNIST/raw/._train-images-idx3-ubyte", {1});
  std::filesystem::create_directory_symlink(".", folder.Path("MNIST/loop"));
  EXPECT_EQ(FindFiles(folder.path(), kWanted).status().code(), absl::StatusCode::kNotFound);
  folder.Write("MNIST/raw/train-images-idx3-ubyte", {1});
  folder.Write("MNIST/raw/train-labels-idx1-ubyte", {1});
  const auto found = FindFiles(folder.path(), kWanted);
  ASSERT_TRUE(found.ok()) << found.status();
  EXPECT_THAT(*found, ElementsAre(folder.Path("MNIST/raw/train-images-idx3-ubyte"),
                                  folder.Path("MNIST/raw/train-labels-idx1-ubyte")));
  const auto nowhere = FindFiles(folder.Path("nowhere"), kWanted);
  EXPECT_EQ(nowhere.status().code(), absl::StatusCode::kNotFound);
  EXPECT_THAT(std::string(nowhere.status().message()), HasSubstr(folder.Path("nowhere")));
}

TEST(FileSetTest, OpensWhatIsPackedWhateverItsName) {
  const TestFolder folder;
  const std::vector<uint8_t> bytes = {1, 2, 3};
  folder.Write("plain", bytes);
  folder.WriteGz("packed", bytes);
  for (const char* const name : {"plain", "packed"}) {
    const auto file = OpenUnpacked(folder.Path(name), 3);
    ASSERT_TRUE(file.ok()) << file.status();
    std::vector<uint8_t> read((*file)->size());
    EXPECT_TRUE((*file)->Read(0, read).ok());
    EXPECT_EQ(read, bytes);
  }
  EXPECT_EQ(OpenUnpacked(folder.Path("packed"), 2).status().code(),
            absl::StatusCode::kInvalidArgument);
}

}  // namespace
}  // namespace grapevine::dataset
