#pragma once

#include <cstdint>
#include <span>

#include "worker/builtin/optimizer/sgd.h"
#include "worker/store/host_store.h"
#include "worker/store/parameter_layout.h"

namespace grapevine::train {

// Share of a batch's own normalisation statistics in the running ones; what PyTorch calls momentum
// 0.1.
inline constexpr float kStatisticsShare = 0.1f;

// What happens to a gradient, the same with every algorithm: it is applied at once, to whatever the
// weights are by then. The algorithms differ in how models are averaged, and in whether the next
// step waits for that. Both are up to the gossip driver.
//
// Lives on the trainer thread.
class SgdStep {
 public:
  // `sgd.learning_rate` is not read. Borrows store and layout.
  SgdStep(store::HostStore& store, const store::ParameterLayout& layout,
          const optimizer::SgdOptions& sgd);

  // Copies the weights (layout.size) that the next gradient is to be taken at.
  void ReadWeights(std::span<float> weights);

  // Applies the gradient (layout.trained_size) taken at the last ReadWeights as one step of SGD,
  // chunk by chunk, and moves the running normalisation statistics a tenth of the way to those of
  // the batch (the rest of the layout). Returns the staleness, the exchanges mixed in since that
  // read.
  uint64_t OnGradient(std::span<const float> gradient, std::span<const float> statistics,
                      double learning_rate);

 private:
  store::HostStore& store_;
  const store::ParameterLayout& layout_;
  optimizer::SgdOptions sgd_;
  uint64_t read_at_ = 0;
};

}  // namespace grapevine::train
