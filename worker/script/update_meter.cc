#include "worker/script/update_meter.h"

#include <algorithm>

namespace grapevine::script {
namespace {

// Of the weights' norm. Rounding them to bfloat16 changes them by up to 1/256.
constexpr double kHarmlessShare = 0.005;
constexpr double kOverDecay = 1.5;  // an update within this factor of its weight decay is only that

}  // namespace

void Steps::Add(const Steps& later) {
  count += later.count;
  rate += later.rate;
  decay += later.decay;
  bound += later.bound;
  if (later.length) length = length.value_or(0) + *later.length;
}

train::Update UpdateOf(const UpdateNorms& norms, const Steps& steps) {
  const double decay = steps.decay * norms.weights;
  return {.length = norms.update,
          .rate = steps.rate,
          .harmless = std::max(kHarmlessShare * norms.weights, steps.bound + decay),
          .without_signal = kOverDecay * decay,
          .of_steps = steps.length.value_or(norms.update),
          .weights = norms.weights};
}

}  // namespace grapevine::script
