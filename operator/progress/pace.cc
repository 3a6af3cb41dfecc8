#include "operator/progress/pace.h"

#include <algorithm>
#include <utility>

namespace grapevine::progress {

void Pace::Tick(int64_t idle, int64_t members, Time now) {
  const auto count = static_cast<double>(members);
  double mean = 0;
  double least = std::ssize(done_) < members ? 0 : static_cast<double>(done_.begin()->second);
  for (const auto& [member, samples] : done_) {
    mean += static_cast<double>(samples) / count;
    least = std::min(least, static_cast<double>(samples));
  }
  const double seconds = ToSeconds(now - std::exchange(ticked_, now));
  if (!even_) {
    if (now - since_ >= kTrial) Begin(least > 0 && least >= (1 - kMostWaiting) * mean, now);
    return;
  }
  credit_ = std::min(credit_ + seconds * (kMostWaiting - static_cast<double>(idle) / count),
                     ToSeconds(kMostCredit));
  const bool one_is_slow = now - since_ >= kFirstCredit && 2 * least < mean;
  // Members that lead have yet to wait for the last one to catch up.
  const double owed = mean > 0 ? (1 - least / mean) * ToSeconds(now - since_) : 0;
  if (idle > 0 && (credit_ < owed || one_is_slow)) Begin(false, now);
}

void Pace::Begin(bool even, Time now) {
  *this = Pace(now);
  even_ = even;
}

}  // namespace grapevine::progress
