#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "worker/store/host_store.h"

namespace grapevine::script {

// Predicts a script's next steps from its last update, for exchanges that take more than a step.
//
// Under momentum, two workers that have just averaged keep moving apart, by gradients that they
// have already seen. So exchanges average the weights plus a few times the last update. That harms
// without momentum, so the factor follows the correlation of consecutive updates, which is measured
// on a fixed sample of the weights.
//
// Thread-compatible. Borrows the buffer and the store, which must outlive it.
class Predictor {
 public:
  // See merge.h for `buffer`, `trained` and the store's base.
  Predictor(std::span<const float> buffer, size_t trained, store::HostStore& store)
      : buffer_(buffer.first(trained)), store_(store) {}

  // The buffer has an accepted update of `steps` steps. Replaces the store's predictions.
  // `exchange_steps`: how many an exchange of the whole model takes.
  void Predict(int64_t steps, double exchange_steps);
  // The last update says nothing about the next steps, or none follow.
  void Clear();

  // While it predicts, this replaces the Lookahead of exchange_plan.h. It is one step at most.
  std::optional<float> lookahead() const { return lookahead_; }

 private:
  void MeasureCorrelation();

  const std::span<const float> buffer_;
  store::HostStore& store_;
  int updates_left_ = 0;       // for which it predicts, unless an exchange asks again
  std::vector<float> sample_;  // of the last update
  double correlation_ = 0;     // a moving average
  std::optional<float> lookahead_;
};

}  // namespace grapevine::script
