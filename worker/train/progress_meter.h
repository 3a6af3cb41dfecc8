#pragma once

#include <algorithm>
#include <cmath>

#include "worker/train/trainer.h"

namespace grapevine::train {

// What a trainer has done, and where it believes the job to be. Thread-compatible.
class ProgressMeter {
 public:
  // See Trainer::SetProgress.
  void SetProgress(uint32_t members, double epochs) {
    members_ = std::max(members, 1u);
    epochs_told_ = epochs;
    leased_since_told_ = 0;
  }
  uint32_t members() const { return members_; }
  // Between two messages from the coordinator it assumes that the others are as fast as this
  // member.
  double Epochs(int64_t samples_in_one) const {
    return epochs_told_ + leased_since_told_ * members_ / static_cast<double>(samples_in_one);
  }

  void AddSamples(int64_t samples, int64_t unleased) {
    counts.samples += samples;
    counts.unleased_samples += unleased;
    leased_since_told_ += static_cast<double>(samples - unleased);
  }
  // They count towards the job's progress, but this member has not trained on them, and they say
  // nothing about the speed of the others.
  void SkipSamples(int64_t samples) {
    leased_since_told_ += static_cast<double>(samples) / members_;
  }
  void NoteRate(int64_t samples, double seconds) {
    const double kept = std::pow(kRateMemory, seconds);
    rate_samples_ = kept * rate_samples_ + static_cast<double>(samples);
    rate_seconds_ = kept * rate_seconds_ + seconds;
    if (rate_seconds_ > 0) counts.samples_per_second = rate_samples_ / rate_seconds_;
  }

  UpdateGuard::Verdict Judge(const Update& update) {
    const UpdateGuard::Verdict verdict = guard.Judge(update);
    counts.updates = guard.counts();
    if (verdict == UpdateGuard::Verdict::kNotFinite) ++counts.skipped_steps;
    return verdict;
  }

  TrainerCounts counts;
  UpdateGuard guard;

 private:
  // Weight left in the measured rate to what is a second old. A number of steps would not do: many
  // small ones fit between two waits for other members.
  static constexpr double kRateMemory = 0.3;

  uint32_t members_ = 1;
  double epochs_told_ = 0, leased_since_told_ = 0;
  double rate_samples_ = 0, rate_seconds_ = 0;
};

}  // namespace grapevine::train
