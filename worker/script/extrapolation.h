#pragma once

#include <cstdint>
#include <optional>
#include <span>

namespace grapevine::script {

// The share of a step by which a script's weights are ahead of the averaged ones, where exchanges
// are short.
//
// Other workers move the averaged weights on while a gradient is computed, by about half a step
// more than with DistributedDataParallel. Together with momentum, this delay makes training
// unstable at learning rates that are fine otherwise. So the gradient is computed where the weights
// are going, as with Nesterov momentum. The lookahead never enters the average.
float LookaheadSteps(uint32_t members);

// Says by how many times its last update a chunk is extrapolated: in the script, which is the
// lookahead, and in exchanges that take more than a step, which is the prediction.
//
// Under momentum, two workers that have just averaged keep moving apart, by gradients that they
// have already seen. So such exchanges average the weights plus a few steps. That harms without
// momentum, so both factors then follow the correlation of consecutive updates.
//
// A part of the model gets a shorter prediction, and must get no lookahead. Its update is that of
// many steps, and both would then make the weights oscillate.
//
// Pure. Thread-compatible.
class Extrapolation {
 public:
  // The last update had so many steps, and is not predicted. 0: it says nothing about the next.
  void Reset(int64_t steps, bool is_part = false);
  // After Reset. `before` and `now`: the same sample of the last two updates. `exchange_steps`: how
  // many an exchange of the whole model takes.
  void Predict(std::span<const float> before, std::span<const float> now, double exchange_steps);

  float prediction() const { return prediction_; }
  // At most one step. `steps`: see LookaheadSteps; it counts if there is no prediction.
  float Lookahead(float steps) const;

 private:
  int64_t steps_ = 0;
  bool is_part_ = false;
  double correlation_ = 0;  // a moving average
  float prediction_ = 0;
  std::optional<float> lookahead_;
};

}  // namespace grapevine::script
