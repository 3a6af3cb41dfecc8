#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>

#include "base/clock.h"
#include "worker/builtin/dataset/dataset.h"
#include "worker/builtin/dataset/placement.h"
#include "worker/builtin/optimizer/sgd.h"

namespace grapevine::train {

struct LearnerOptions {
  optimizer::SgdOptions sgd;                // `learning_rate` is not read
  std::optional<double> max_gradient_norm;  // > 0; see optimizer::ClipToNorm
  bool relative_limit = false;              // instead; see optimizer::RelativeLimit
  // Samples in the last batch of each epoch if it is shorter than the others, else 0. The
  // learner prepares for this size in advance.
  int last_batch = 0;
  // Set if a learner on a GPU is to make the images of each batch itself: it copies the table when
  // it is made. Else null.
  const dataset::ImageTable* table = nullptr;
};

// The input of a step: images and labels as in nn::Batch. A learner with a table gets placements in
// it instead of images.
struct TrainingBatch {
  std::span<const float> images;
  std::span<const int32_t> labels;
  uint64_t number = 0;  // identifies the batch, since buffers are reused; 0: unknown
  std::span<const dataset::Placement> placements;
  int n() const { return static_cast<int>(labels.size()); }
};

struct StepOutcome {
  double loss = 0;  // mean over the batch
  // False when the loss, the gradient or the normalisation statistics were not finite, or the check
  // has rejected the gradient: weights and momentum are then as they were.
  bool applied = false;
  uint64_t staleness = 0;  // exchanges mixed in between the reading of the weights and the update
  Duration blocked{};      // waiting for locks of the store
};

// Trains step by step: reads the weights in the store, computes the gradient of a batch, and
// applies it to the weights, which exchanges may have changed meanwhile. Runs on the CPU
// (HostLearner) or entirely on GPUs. A GPU need not idle between two steps: the second may begin
// before the first has ended.
//
// Lives on the trainer thread.
class Learner {
 public:
  virtual ~Learner() = default;

  // Whether a step may begin while another one is under way.
  virtual bool works_ahead() const { return false; }

  // Sets what decides whether a finite gradient is applied. It gets the gradient's norm before
  // clipping, times the learning rate. A learner on a GPU only clips, and never calls it.
  using Check = std::function<bool(double length, double learning_rate)>;
  virtual void SetCheck(const Check& /*accepts*/) {}

  // Begins a step; `batch` is not read afterwards. REQUIRES: none is under way, or at most one if
  // it works ahead; 2 <= batch.n() <= the job's batch size.
  virtual void Begin(const TrainingBatch& batch, double learning_rate) = 0;
  // Fetches the batch of the next step during the one under way, although another batch may come.
  // REQUIRES: at most one is under way.
  virtual void Fetch(const TrainingBatch& /*next*/) {}
  // Waits for the first step under way to end. REQUIRES: there is one.
  virtual StepOutcome End() = 0;

  // A whole step. `next` is the batch of the next one; it is empty if not known yet.
  StepOutcome Step(const TrainingBatch& batch, const TrainingBatch& next, double learning_rate) {
    Begin(batch, learning_rate);
    if (next.n() > 0) Fetch(next);
    return End();
  }
};

}  // namespace grapevine::train
