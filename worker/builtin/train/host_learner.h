#pragma once

#include <vector>

#include "worker/builtin/nn/model.h"
#include "worker/builtin/optimizer/clip.h"
#include "worker/builtin/train/learner.h"
#include "worker/builtin/train/sgd_step.h"
#include "worker/store/host_store.h"

namespace grapevine::train {

// Weights and gradients in host memory, whatever backend the model has. Borrows model and store.
//
// Lives on the trainer thread.
class HostLearner final : public Learner {
 public:
  HostLearner(const LearnerOptions& options, nn::Model& model, store::HostStore& store);
  void SetCheck(const Check& accepts) override { accepts_ = accepts; }
  void Begin(const TrainingBatch& batch, double learning_rate) override;
  StepOutcome End() override { return outcome_; }

 private:
  StepOutcome Learn(const TrainingBatch& batch, double learning_rate);

  const LearnerOptions options_;
  nn::Model& model_;
  store::HostStore& store_;
  Check accepts_ = [](double, double) { return true; };
  SgdStep step_;
  optimizer::RelativeLimit relative_limit_;
  std::vector<float> weights_;
  std::vector<float> gradient_;
  std::vector<float> statistics_;
  StepOutcome outcome_;
};

}  // namespace grapevine::train
