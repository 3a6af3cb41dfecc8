#pragma once

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <optional>

namespace grapevine::coordinator {

// Measures for how many samples the mean loss has been no better than guessing. Thread-compatible.
class LossMonitor {
 public:
  // `loss` is the mean over the members; NaN (unknown) is ignored. `guessing` is the lowest loss
  // that is no better than guessing; 0 if unknown. `samples` is what the job has done; it may drop,
  // when the job goes back to a checkpoint.
  void Note(double loss, double guessing, int64_t samples) {
    if (guessing_since_) guessing_since_ = std::min(*guessing_since_, samples);
    last_ = std::min(last_, samples);
    if (std::isnan(loss) || guessing <= 0) return;
    last_ = samples;
    if (loss < guessing) {
      guessing_since_.reset();
    } else if (!guessing_since_) {
      guessing_since_ = samples;
    }
  }

  // The samples trained on between the first and the last loss that was no better than guessing;
  // nullopt if the last loss was better. Later samples do not count, since they may have helped.
  std::optional<int64_t> guessing_for() const {
    if (!guessing_since_) return std::nullopt;
    return last_ - *guessing_since_;
  }

 private:
  std::optional<int64_t> guessing_since_;
  int64_t last_ = 0;  // samples done when the last loss was noted
};

}  // namespace grapevine::coordinator
