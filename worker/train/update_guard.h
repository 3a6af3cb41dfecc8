#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>

namespace grapevine::train {

// The change that one or more steps have made to the trained weights.
struct Update {
  double length = 0;    // its L2 norm; NaN if the weights are not finite
  double rate = 0;      // the sum of the steps' learning rates; 0: only NaN is discarded
  double harmless = 0;  // up to this length it is never large
  // Up to this length, weight decay alone explains it, so it is no measure for other updates.
  double without_signal = 0;
  // For a script, which may also change the weights between its steps: an estimate of the length of
  // the steps alone, and the L2 norm of the weights.
  double of_steps = 0;
  double weights = 0;
};

// What an update is compared with. An update's size is its length divided by its rate.
struct UpdateScale {
  double length = 0;  // 0: unknown
  double size = 0;
};

// What the coordinator sets.
struct GuardSettings {
  bool rejects = false;  // otherwise large updates are only counted
  UpdateScale peers;     // used until this worker has a scale of its own
};

// Totals since the start, and the latest value of everything else.
struct UpdateCounts {
  int64_t healthy = 0;
  int64_t healthy_in_a_row = 0;
  int64_t rejected = 0;
  int64_t accepted_large = 0;
  double large_ratio = 0;    // size of the last large update, over that of the scale
  double largest_ratio = 0;  // of all updates that were compared
  double median_size = 0;    // of recent updates that were accepted; 0: too few
  UpdateScale scale;
};

// Decides whether a worker's update may change the weights that other workers see. An update is
// large if all of these hold, with the numbers of api/health_rules.h:
//
// - Its size is kOverMedianSize times the median of the recent ones that were accepted.
// - Its size is kOverHighestMedian times the highest such median so far. Gradients vanish once a
//   model fits its data, and return with a batch that it does not fit.
// - Its length is kOverMedianLength times their median. Not every change shrinks with the learning
//   rate or with the number of steps.
// - It is longer than Update::harmless.
// - It is no edit: see IsEdit.
//
// Thread-compatible.
class UpdateGuard {
 public:
  enum class Verdict : uint8_t { kAccepted, kRejected, kNotFinite };

  // Whether the script has made it on purpose, as by pruning or by resetting a layer: it is
  // kEditOverSteps times as long as the steps in it, and at most kEditOverWeights times as the
  // weights.
  static bool IsEdit(const Update& update);

  void Set(const GuardSettings& settings) { settings_ = settings; }
  // Earlier updates say nothing about the next ones, for instance since more layers are trained.
  // Those are accepted until there is a new median.
  void Restart();
  Verdict Judge(const Update& update);
  // Whether it is finite and not large. It is not counted.
  bool IsHealthy(const Update& update) const;
  UpdateScale Scale() const;

  // While this holds, the coordinator replaces a worker whose updates keep being discarded.
  // Otherwise one whose updates are never finite has to give up by itself.
  bool rejects() const { return settings_.rejects; }
  const UpdateCounts& counts() const { return counts_; }

 private:
  double RatioOf(const Update& update) const;  // of its size to the scale's; 0: not comparable
  void Remember(const Update& update);

  GuardSettings settings_;
  bool restarted_ = false;
  std::deque<UpdateScale> recent_;
  double least_size_ = 0;  // of the scale, from the highest median
  UpdateCounts counts_;
};

}  // namespace grapevine::train
