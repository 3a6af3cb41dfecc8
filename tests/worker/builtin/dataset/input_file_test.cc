#include "worker/builtin/dataset/input_file.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>

#include "tests/worker/builtin/dataset/test_folder.h"

namespace grapevine::dataset {
namespace {

using testing::HasSubstr;

std::vector<uint8_t> SomeBytes(size_t count) {
  std::vector<uint8_t> bytes(count);
  for (size_t i = 0; i < count; ++i) bytes[i] = static_cast<uint8_t>(i * i >> 3);
  return bytes;
}

TEST(InputFile, ReadsPlainAndGzipAlike) {
  const TestFolder folder;
  for (size_t size : {0u, 1u, 100u, 3'000'000u}) {
    const auto bytes = SomeBytes(size);
    folder.Write("plain", bytes);
    folder.WriteGz("packed", bytes);
    EXPECT_EQ(ReadFile(folder.Path("plain"), size).value(), bytes);
    EXPECT_EQ(ReadFile(folder.Path("packed"), size).value(), bytes);
  }
}

std::vector<uint8_t> AllOf(const Bytes& bytes) {
  std::vector<uint8_t> all(bytes.size());
  EXPECT_TRUE(bytes.Read(0, all).ok());
  return all;
}

TEST(InputFile, ReadsAnyPartOfWhatItHolds) {
  const TestFolder folder;
  for (size_t size : {0u, 1u, 4096u, 3'000'001u}) {
    const auto bytes = SomeBytes(size);
    folder.Write("file", bytes);
    const auto file = OpenFile(folder.Path("file"));
    ASSERT_TRUE(file.ok()) << file.status();
    for (const auto& held : {*file, InMemory(bytes)}) {
      EXPECT_EQ(AllOf(*held), bytes);
      std::vector<uint8_t> part(size / 3);
      EXPECT_TRUE(held->Read(size - part.size(), part).ok());
      EXPECT_TRUE(std::equal(part.rbegin(), part.rend(), bytes.rbegin())) << size;
    }
  }
}

TEST(InputFile, AnOpenFileMayBeReplacedOrRemoved) {
  const TestFolder folder;
  const auto bytes = SomeBytes(10'000);
  folder.Write("file", bytes);
  const auto held = OpenFile(folder.Path("file")).value();
  folder.Write("new", {1, 2, 3});
  std::filesystem::rename(folder.Path("new"), folder.Path("file"));
  EXPECT_EQ(AllOf(*held), bytes);
  std::filesystem::remove(folder.Path("file"));
  EXPECT_EQ(AllOf(*held), bytes);
}

TEST(InputFile, AFileThatIsCutShortSaysSo) {
  const TestFolder folder;
  folder.Write("file", SomeBytes(10'000));
  const auto held = OpenFile(folder.Path("file")).value();
  folder.Cut("file", 7'000);
  std::vector<uint8_t> part(5'000);
  EXPECT_TRUE(held->Read(2'000, part).ok());
  const absl::Status status = held->Read(4'000, part);
  EXPECT_EQ(status.code(), absl::StatusCode::kInvalidArgument);
  EXPECT_THAT(std::string(status.message()),
              HasSubstr("file: read failed after 7000 of 10000 bytes"));
}

TEST(InputFile, AMissingFileIsNotFound) {
  const TestFolder folder;
  const std::string path = folder.Path("absent");
  for (const absl::Status& status : {ReadFile(path, 10).status(), OpenFile(path).status()}) {
    EXPECT_EQ(status.code(), absl::StatusCode::kNotFound);
    EXPECT_THAT(std::string(status.message()), HasSubstr("absent"));
  }
}

TEST(InputFile, AFileThatCannotBeReachedSaysWhy) {
  const TestFolder folder;
  std::filesystem::create_symlink("loop", folder.Path("loop"));
  const std::string path = folder.Path("loop");
  for (const absl::Status& status : {ReadFile(path, 10).status(), OpenFile(path).status()}) {
    EXPECT_EQ(status.code(), absl::StatusCode::kInvalidArgument);
    EXPECT_THAT(std::string(status.message()), HasSubstr("symbolic links"));
  }
}

TEST(InputFile, AFolderIsNoFile) {
  const TestFolder folder;
  EXPECT_EQ(ReadFile(folder.path(), 10).status().code(), absl::StatusCode::kInvalidArgument);
  EXPECT_EQ(OpenFile(folder.path()).status().code(), absl::StatusCode::kInvalidArgument);
}

TEST(InputFile, ACutGzipStreamIsRefused) {
  const TestFolder folder;
  folder.WriteGz("packed", SomeBytes(10'000));
  for (size_t bytes : {1'000u, 30u, 12u}) {
    folder.Cut("packed", bytes);
    EXPECT_EQ(ReadFile(folder.Path("packed"), 10'000).status().code(),
              absl::StatusCode::kInvalidArgument)
        << bytes;
  }
}

TEST(InputFile, ATamperedGzipStreamIsRefused) {
  const TestFolder folder;
  folder.WriteGz("packed", SomeBytes(10'000));
  auto packed = ReadFile(folder.Path("packed"), 10'000);
  std::ifstream in(folder.Path("packed"), std::ios::binary);
  std::vector<uint8_t> raw((std::istreambuf_iterator<char>(in)), {});
  raw[raw.size() - 6] ^= 1;  // of the checksum
  folder.Write("packed", raw);
  EXPECT_EQ(ReadFile(folder.Path("packed"), 10'000).status().code(),
            absl::StatusCode::kInvalidArgument);
}

TEST(InputFile, NoMoreThanTheBoundIsUnpacked) {
  const TestFolder folder;
  folder.WriteGz("bomb", std::vector<uint8_t>(10'000'000));
  const auto read = ReadFile(folder.Path("bomb"), 9'999'999);
  EXPECT_EQ(read.status().code(), absl::StatusCode::kInvalidArgument);
  EXPECT_THAT(std::string(read.status().message()), HasSubstr("9999999"));
}

}  // namespace
}  // namespace grapevine::dataset
