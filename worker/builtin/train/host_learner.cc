#include "worker/builtin/train/host_learner.h"

#include <cmath>
#include <cstdint>
#include <limits>
#include <span>

#include "worker/train/finite.h"

namespace grapevine::train {

// The loop has no branch and no sum of floats, so it becomes vector instructions.
HostLearner::HostLearner(const LearnerOptions& options, nn::Model& model, store::HostStore& store)
    : options_(options),
      model_(model),
      store_(store),
      step_(store, model.layout(), options.sgd),
      weights_(model.layout().size),
      gradient_(model.layout().trained_size),
      statistics_(model.layout().size - model.layout().trained_size) {}

void HostLearner::Begin(const TrainingBatch& batch, double learning_rate) {
  outcome_ = Learn(batch, learning_rate);
}

StepOutcome HostLearner::Learn(const TrainingBatch& batch, double learning_rate) {
  const Duration blocked_before = store_.blocked();
  step_.ReadWeights(weights_);
  model_.LoadWeights(weights_);
  const nn::StepResult result = model_.ForwardBackward(
      {.images = batch.images, .labels = batch.labels}, gradient_, statistics_);
  if (!std::isfinite(result.loss) || !AllFinite(gradient_) || !AllFinite(statistics_)) {
    return {.loss = result.loss};
  }
  optimizer::RelativeLimit limit = relative_limit_;  // a rejected gradient must not raise it
  const double most = options_.max_gradient_norm.value_or(std::numeric_limits<double>::infinity());
  const double norm = options_.relative_limit ? limit.Clip(gradient_, learning_rate)
                                              : optimizer::ClipToNorm(gradient_, most);
  if (!accepts_(learning_rate * norm, learning_rate)) return {.loss = result.loss};
  relative_limit_ = limit;
  const uint64_t staleness = step_.OnGradient(gradient_, statistics_, learning_rate);
  return {.loss = result.loss,
          .applied = true,
          .staleness = staleness,
          .blocked = store_.blocked() - blocked_before};
}

}  // namespace grapevine::train
