#include "api/checkpoint_file.h"

#include "gtest/gtest.h"

namespace grapevine::api {
namespace {

TEST(CheckpointFile, NamesOrderByProgress) {
  EXPECT_EQ(CheckpointFile("/a", "u", 12), "/a/u/000000000000012.safetensors");
  EXPECT_EQ(CheckpointFile("/a/", "u", 12), CheckpointFile("/a", "u", 12));
  EXPECT_LT(CheckpointFile("/a", "u", 9), CheckpointFile("/a", "u", 10));
  EXPECT_LT(CheckpointFile("/a", "u", 999'999'999), CheckpointFile("/a", "u", 1'000'000'000));
}

TEST(CheckpointFile, OnlyTheExactNamesOfAJobHaveSamples) {
  const std::string name = CheckpointName(12);
  EXPECT_EQ(SamplesInName("/a/u/" + name), 12);
  EXPECT_EQ(SamplesInName(name + ".0123456789abcdef.safetensors"), 12);
  for (const std::string& other :
       {name + ".bak", name + ".best.safetensors", "0" + name, "best-" + name,
        std::string("12.safetensors"), std::string("000000000000012.best.safetensors")}) {
    EXPECT_EQ(SamplesInName(other), std::nullopt) << other;
  }
}

}  // namespace
}  // namespace grapevine::api
