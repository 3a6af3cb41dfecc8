#include "worker/builtin/train/sgd_step.h"

#include <algorithm>

#include "base/check.h"

namespace grapevine::train {

SgdStep::SgdStep(store::HostStore& store, const store::ParameterLayout& layout,
                 const optimizer::SgdOptions& sgd)
    : store_(store), layout_(layout), sgd_(sgd) {
  GRAPEVINE_CHECK(store_.elements() == layout_.size);
}

void SgdStep::ReadWeights(std::span<float> weights) {
  read_at_ = store_.mixes();
  store_.Read(weights);
}

uint64_t SgdStep::OnGradient(std::span<const float> gradient, std::span<const float> statistics,
                             double learning_rate) {
  const size_t trained = layout_.trained_size;
  GRAPEVINE_CHECK(gradient.size() == trained && trained + statistics.size() == layout_.size);
  sgd_.learning_rate = static_cast<float>(learning_rate);
  const uint64_t staleness = store_.mixes() - read_at_;
  store_.Apply([&](size_t offset, std::span<float> weights, std::span<float> momentum) {
    const size_t in_trained = offset < trained ? std::min(weights.size(), trained - offset) : 0;
    if (in_trained > 0) {
      optimizer::SgdUpdate(weights.first(in_trained), momentum.first(in_trained),
                           gradient.subspan(offset, in_trained), sgd_,
                           optimizer::DecayedInChunk(offset, in_trained, layout_.decayed_size));
    }
    for (size_t i = in_trained; i < weights.size(); ++i) {
      weights[i] += kStatisticsShare * (statistics[offset + i - trained] - weights[i]);
    }
  });
  return staleness;
}

}  // namespace grapevine::train
