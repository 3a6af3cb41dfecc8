#include "worker/builtin/dataset/digits.h"

#include <iterator>
#include <string_view>

#include "base/check.h"
#include "worker/builtin/dataset/image_table.h"
#include "worker/train/permutation.h"

namespace grapevine::dataset {
namespace {

constexpr Shape kDigitsShape = {1, 8, 8};
constexpr int64_t kHeldOut = 360;
constexpr uint64_t kHeldOutSeed = 1998;

// One sample per line: 64 pixels, each a digit in base 17, and the label.
constexpr std::string_view kSamples[] = {
#include "worker/builtin/dataset/digits_samples.inc"
};

uint8_t ValueOf(char digit) {
  return static_cast<uint8_t>(digit <= '9' ? digit - '0' : digit - 'a' + 10);
}

}  // namespace

std::unique_ptr<const Dataset> OpenDigits() {
  const auto order = train::Permutation(kHeldOutSeed, 0, std::size(kSamples));
  struct {
    std::vector<uint8_t> pixels, labels;
  } train, test;
  for (size_t i = 0; i < order.size(); ++i) {
    const std::string_view sample = kSamples[order[i]];
    GRAPEVINE_CHECK(sample.size() == kDigitsShape.elements() + 1);
    auto& images = static_cast<int64_t>(i) < kHeldOut ? test : train;
    for (char pixel : sample.substr(0, kDigitsShape.elements()))
      images.pixels.push_back(ValueOf(pixel));
    images.labels.push_back(ValueOf(sample.back()));
  }
  return std::make_unique<ImageTable>(TableOptions{.shape = kDigitsShape,
                                                   .classes = 10,
                                                   .scale = 16,
                                                   .mean = {0.3053},
                                                   .deviation = {0.3761}},
                                      InOrder(InMemory(std::move(train.pixels)), 0,
                                              kDigitsShape.elements(), std::move(train.labels)),
                                      InOrder(InMemory(std::move(test.pixels)), 0,
                                              kDigitsShape.elements(), std::move(test.labels)));
}

}  // namespace grapevine::dataset
