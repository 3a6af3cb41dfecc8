#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <limits>
#include <map>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "api/exchange_histogram.h"
#include "base/clock.h"
#include "worker/train/update_guard.h"

namespace grapevine::train {

inline constexpr int kStalenessBuckets = 8;  // 0, 1, 2, 3-4, 5-8, 9-16, 17-32, more

// Totals since the start, and the latest value of everything else.
struct TrainerCounts {
  int64_t steps = 0;             // gradients applied
  int64_t skipped_steps = 0;     // not applied, since loss or gradient were not finite
  int64_t samples = 0;           // trained on, leased or not
  int64_t unleased_samples = 0;  // of these, drawn at random while the coordinator was away
  double loss = std::numeric_limits<double>::quiet_NaN();  // mean of the last steps
  double learning_rate = 0;
  double samples_per_second = 0;  // in recent steps and waits for members, without other pauses
  double trainer_seconds = 0;     // spent in steps
  double blocked_seconds = 0;     // of these, waiting for locks of the store
  double waited_seconds = 0;      // between steps, waiting for other members
  double staleness_sum = 0;       // over steps
  std::array<uint64_t, kStalenessBuckets> staleness{};
  api::ExchangeBuckets step_seconds{};
  UpdateCounts updates;
};

// What the trainer thread has spent some time on.
struct Activity {
  enum class Kind : uint8_t { kStep, kWaitForBatch, kWaitForMembers, kPause, kEvaluation };
  Kind kind = Kind::kStep;
  Time begun;
  Time ended;
  Duration blocked{};  // of a step, waiting for locks of the store
  int64_t steps = 1;   // a script reports fast ones together
};

// What a script's own evaluation returned.
struct ScriptResult {
  std::optional<double> loss;
  std::optional<double> accuracy;         // a fraction
  std::map<std::string, double> metrics;  // any others, by name
};

// The result of Finalize: what is left to do once the weights are final.
struct Finalized {
  int64_t test_samples = 0;
  // How long this member would need to evaluate them all by itself, judging by its training steps;
  // 0 before the first step.
  double evaluation_seconds = 0;
  std::optional<ScriptResult> result;  // set by a script: nothing is left to do
};

// Trains on the batches of a lease queue and changes the weights in a store: with a built-in model
// (NetworkTrainer), or by way of a user's script (script::ScriptTrainer).
//
// Starts paused. No callback may call Pause or Stop. Thread-safe.
class Trainer {
 public:
  virtual ~Trainer() = default;  // stops first

  virtual void Start() = 0;

  // Stops the lease queue and waits for the step under way; return the leases first. Requests that
  // are not done yet are answered with Cancelled. Idempotent.
  virtual void Stop() = 0;

  // The trainer does not change the weights between Pause and Resume, so the store may be
  // overwritten. Pause forgets the epochs of SetProgress, but not the size of the roster.
  virtual void Pause() = 0;
  virtual void Resume() = 0;

  // The store was overwritten with another model while training was paused.
  virtual void TakeWeights() {}

  // The job's samples are used up: no more gradients.
  virtual void Finish() { Pause(); }

  // Where the job is: the size of its roster (1 until told), and the epochs done by all
  // members together (0 until told).
  virtual void SetProgress(uint32_t members, double epochs) = 0;
  virtual void SetGuard(const GuardSettings& settings) = 0;

  // Re-estimates the normalisation statistics in the store. No exchange may run meanwhile.
  virtual void Finalize(std::function<void(absl::StatusOr<Finalized>)> done) = 0;

  virtual TrainerCounts counts() const = 0;
};

}  // namespace grapevine::train
