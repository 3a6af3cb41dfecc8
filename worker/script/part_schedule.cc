#include "worker/script/part_schedule.h"

#include <algorithm>
#include <cmath>
#include <numeric>

namespace grapevine::script {
namespace {

// How far ahead of the exchange a part begins and ends, in hand-overs. Almost one passes until it
// is in the store, and then it has to last for one.
constexpr double kLeastAhead = 0.75, kMostAhead = 2.5;
// A chunk that has just been merged is copied again if it is so far ahead: the exchange is late.
constexpr double kTooEarly = 1.6;
constexpr double kMostOverPlan = 1.5;  // to follow a peer that is faster
constexpr double kSpeedOver = 4;       // hand-overs

}  // namespace

void PartSchedule::NoteMerged(const Part& part) {
  ++hand_overs_;
  if (!part) {
    changed_.assign(changed_.size(), false);
    return merged_at_.assign(merged_at_.size(), hand_overs_);
  }
  for (const uint32_t chunk : *part) merged_at_[chunk] = hand_overs_;
}

bool PartSchedule::CanFollow(double planned) const { return speed_ <= 2 * planned; }

Chunks PartSchedule::TakeChanged(const Chunks& mixed, uint32_t next_to_mix, double share) {
  const size_t chunks = merged_at_.size();
  const double planned = share * static_cast<double>(chunks);
  moves_ = !mixed.empty();
  if (moves_) {
    if (speed_ == 0) speed_ = planned;
    // Limited, since the script may have paused.
    const double latest = std::min(static_cast<double>(mixed.size()), 3 * planned);
    speed_ += (latest - speed_) / kSpeedOver;
  }
  for (const uint32_t chunk : mixed) changed_[chunk] = true;
  Chunks taken;
  for (size_t back = 0; back < chunks && static_cast<double>(taken.size()) < 2 * planned; ++back) {
    const auto chunk = static_cast<uint32_t>((next_to_mix + chunks - back) % chunks);
    if (changed_[chunk] && (CanFollow(planned) || merged_at_[chunk] == hand_overs_ - 1)) {
      changed_[chunk] = false;
      taken.push_back(chunk);
    }
  }
  std::ranges::sort(taken);
  return taken;
}

Chunks PartSchedule::TakeAllChanged(const Chunks& mixed) {
  for (const uint32_t chunk : mixed) changed_[chunk] = true;
  Chunks taken;
  for (uint32_t chunk = 0; chunk < changed_.size(); ++chunk) {
    if (changed_[chunk]) taken.push_back(chunk);
  }
  changed_.assign(changed_.size(), false);
  return taken;
}

Chunks PartSchedule::Next(uint32_t next_to_mix, double share) const {
  const size_t chunks = merged_at_.size();
  const double planned = share * static_cast<double>(chunks);
  const double speed = speed_ > 0 ? std::min(speed_, kMostOverPlan * planned) : planned;
  Chunks part;
  if (!CanFollow(planned)) {
    part.resize(chunks);
    std::iota(part.begin(), part.end(), 0);
    std::ranges::sort(part, {},
                      [this](uint32_t chunk) { return std::pair(merged_at_[chunk], chunk); });
    part.resize(std::min(chunks, static_cast<size_t>(std::ceil(planned))));
    std::ranges::sort(part);
    return part;
  }
  double overdue = 0;
  const auto passed = static_cast<size_t>(moves_ ? kLeastAhead * speed : 0);
  for (size_t ahead = 0; ahead < chunks; ++ahead) {
    const auto chunk = static_cast<uint32_t>((next_to_mix + ahead) % chunks);
    const auto age = static_cast<double>(hand_overs_ - merged_at_[chunk]);
    const auto size = static_cast<double>(part.size());
    const bool is_fresh = age == 0 && static_cast<double>(ahead) < kTooEarly * speed;
    const bool comes_next =
        ahead >= passed && static_cast<double>(ahead) < kMostAhead * speed && !is_fresh;
    if (comes_next && size < kMostOverPlan * planned) {
      part.push_back(chunk);
    } else if (age * share > kMostCycles && overdue < planned / 2) {
      part.push_back(chunk);
      ++overdue;
    }
  }
  std::ranges::sort(part);
  return part;
}

}  // namespace grapevine::script
