#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <random>
#include <span>
#include <vector>

#include "worker/builtin/backend/onednn/onednn_backend.h"

namespace grapevine::backend::onednn {
namespace {

constexpr Shape kNormalised{4, 24, 5, 7};
constexpr size_t kChannels = 24;

// Of two normalisations, the second one with a residual, on so many threads.
struct Results {
  explicit Results(int threads) : y(kNormalised.size()), dscale(kChannels), dshift(kChannels) {
    std::mt19937 random(1);
    std::uniform_real_distribution<float> uniform(-1, 1);
    std::vector<float> values(kNormalised.size()), gradient(kNormalised.size()),
        parameter(kChannels);
    std::ranges::generate(values, [&] { return uniform(random); });
    std::ranges::generate(gradient, [&] { return uniform(random); });
    std::ranges::generate(parameter, [&] { return 1 + uniform(random); });

    const auto backend = MakeBackend(threads);
    const auto x = backend->MakeTensor(kNormalised).value();
    x->Write(values);
    const auto first = backend->MakeBatchNorm(*x, nullptr, {.relu = true}).value();
    const auto second =
        backend->MakeBatchNorm(first->output(), &first->output(), {.relu = true}).value();
    for (Operation* operation : {first.get(), second.get()}) {
      const std::span<const float> of = parameter;
      operation->Load(std::vector(4, of));
      operation->Forward(Mode::kTraining);
    }
    second->output().Read(y);
    second->output().WriteGradient(gradient);
    second->Backward();
    first->Backward();
    first->ReadGradients(std::vector<std::span<float>>{dscale, dshift});
  }

  std::vector<float> y, dscale, dshift;
};

TEST(BatchNorm, IsTheSameOnAnyNumberOfThreads) {
  using testing::FloatNear;
  using testing::Pointwise;
  const Results one(1);
  for (const int threads : {2, 3, 16}) {
    const Results some(threads);
    EXPECT_THAT(some.y, Pointwise(FloatNear(1e-4f), one.y)) << threads;
    EXPECT_THAT(some.dscale, Pointwise(FloatNear(1e-3f), one.dscale)) << threads;
    EXPECT_THAT(some.dshift, Pointwise(FloatNear(1e-3f), one.dshift)) << threads;
  }
}

}  // namespace
}  // namespace grapevine::backend::onednn
