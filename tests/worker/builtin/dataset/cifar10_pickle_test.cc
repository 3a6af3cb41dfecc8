#include "worker/builtin/dataset/cifar10_pickle.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <string>

#include "tests/worker/builtin/dataset/cifar10_pickle_file.h"
#include "tests/worker/builtin/dataset/random_bytes.h"

namespace grapevine::dataset {
namespace {

using testing::HasSubstr;

constexpr size_t kElements = 3072;

TEST(Cifar10PickleTest, FindsLabelsAndPixelsWhateverTheyAre) {
  for (uint64_t seed = 0; seed < 50; ++seed) {
    train::RandomStream random(seed);
    const size_t count = seed == 0 ? 2500 : 1 + random.Below(20);  // lists go in pieces of 1000
    const auto labels = RandomBytes(count, random, 10);
    const auto pixels = RandomBytes(count * kElements, random);
    const auto file = PickleCifar10(labels, pixels);
    const auto parsed = ParseCifar10Pickle(file, kElements);
    ASSERT_TRUE(parsed.ok()) << parsed.status();
    EXPECT_EQ(parsed->labels, labels);
    ASSERT_LE(parsed->pixels + pixels.size(), file.size());
    EXPECT_TRUE(std::equal(pixels.begin(), pixels.end(),
                           file.begin() + static_cast<ptrdiff_t>(parsed->pixels)));
  }
}

TEST(Cifar10PickleTest, WhatIsDamagedStaysWithinTheFile) {
  train::RandomStream random(1);
  const auto file = PickleCifar10(RandomBytes(3, random, 10), RandomBytes(3 * kElements, random));
  const size_t head = 250;  // before the pixels
  for (int i = 0; i < 20'000; ++i) {
    auto damaged = file;
    for (uint64_t n = 1 + random.Below(4); n > 0; --n) {
      damaged[random.Below(head)] = static_cast<uint8_t>(random.Below(256));
    }
    if (random.Below(4) == 0) damaged.resize(random.Below(damaged.size()));
    const auto parsed = ParseCifar10Pickle(damaged, kElements);
    if (!parsed.ok()) {
      EXPECT_EQ(parsed.status().code(), absl::StatusCode::kInvalidArgument);
      continue;
    }
    EXPECT_LE(parsed->pixels + parsed->labels.size() * kElements, damaged.size());
  }
}

TEST(Cifar10PickleTest, PicklesOfAnotherFormAreRefused) {
  const std::vector<uint8_t> pixels(2 * kElements);
  const auto refusal = [](const std::vector<uint8_t>& file) {
    return std::string(ParseCifar10Pickle(file, kElements).status().message());
  };
  EXPECT_THAT(refusal({}), HasSubstr("unexpected data at byte 0"));
  EXPECT_THAT(refusal(PickleCifar10({1, 2, 3}, pixels)),
              HasSubstr("must take 9216 bytes for 3 labels, got 6144"));
  auto by_column = PickleCifar10({1, 2}, pixels);
  *std::ranges::find(by_column, 0x89) = 0x88;  // False, True
  EXPECT_THAT(refusal(by_column), HasSubstr("got column-major"));
  // What it would call is in a line of its own, and is not even read.
  const std::string evil = "cos\nsystem\n(S'echo'\ntR.";
  EXPECT_THAT(refusal({evil.begin(), evil.end()}), HasSubstr("not a file of CIFAR-10's"));
}

}  // namespace
}  // namespace grapevine::dataset
