#pragma once

#include <cstdint>
#include <functional>
#include <memory>

#include "worker/builtin/dataset/dataset.h"
#include "worker/builtin/nn/model.h"
#include "worker/builtin/optimizer/schedule.h"
#include "worker/builtin/train/evaluation.h"
#include "worker/builtin/train/learner.h"
#include "worker/store/parameter_store.h"
#include "worker/train/evaluation_result.h"
#include "worker/train/lease_queue.h"
#include "worker/train/trainer.h"

namespace grapevine::train {

struct TrainerOptions {
  int64_t batch_size = 32;   // the model's
  int prefetch_threads = 1;  // that prepare its samples
  bool placements = false;   // in place of images, for a learner that has the dataset's table
  uint64_t seed = 1;         // the job's, for permutations and augmentation
  optimizer::ScheduleOptions schedule;
  // Runs after each step that was applied, on the trainer thread.
  std::function<void()> on_step = [] {};
  // Waits, between steps, until the trainer may begin another one; nobody waits for the trainer
  // meanwhile. Empty if it always may.
  std::function<void()> await_exchanges;
  // Called on the trainer thread with true before it is paused or evaluates, and with false after.
  std::function<void(bool)> on_rest = [](bool) {};
  // Runs after each activity, one after the other, on the trainer thread.
  std::function<void(const Activity&)> on_activity = [](const Activity&) {};
  // Called once when training fails: many steps in a row were not finite, or the samples cannot be
  // read any more. Runs on the trainer thread, which then pauses.
  std::function<void(absl::Status)> on_failure = [](const absl::Status&) {};
};

// Trains a built-in model. The trainer thread takes batches from the lease queue, prepared by a
// prefetch thread, and hands them to the learner with the learning rate for the job's progress.
// Between steps it also runs evaluations, so that one model suffices and nothing competes for
// cores.
//
// Thread-safe. Owns both threads; borrows the rest, which must outlive it. Nobody else may use the
// model between Start and Stop. Every `done` is called on the trainer thread.
class NetworkTrainer final : public Trainer {
 public:
  NetworkTrainer(TrainerOptions options, Learner& learner, nn::Model& model,
                 const dataset::Dataset& dataset, store::ParameterStore& store, LeaseQueue& leases);
  ~NetworkTrainer() override;
  NetworkTrainer(const NetworkTrainer&) = delete;
  NetworkTrainer& operator=(const NetworkTrainer&) = delete;

  void Start() override;
  void Stop() override;
  void Pause() override;
  void Resume() override;
  // The learning rate follows the job's epochs. Between calls the trainer estimates them as if
  // all members were as fast as itself. The estimate never decreases between two pauses.
  void SetProgress(uint32_t members, double epochs) override;
  void SetGuard(const GuardSettings& settings) override;
  void Finalize(std::function<void(absl::StatusOr<Finalized>)> done) override;
  TrainerCounts counts() const override;

  // Evaluates the weights in the store over the test set.
  void Evaluate(std::function<void(absl::StatusOr<Evaluation>)> done);
  // Evaluates `weights`, in the model's layout, over one slice of the test set; null means the
  // weights in the store.
  void EvaluateSlice(std::shared_ptr<const store::ParameterStore> weights, const Slice& slice,
                     std::function<void(absl::StatusOr<SliceSums>)> done);

 private:
  class Loop;
  std::unique_ptr<Loop> loop_;
};

}  // namespace grapevine::train
