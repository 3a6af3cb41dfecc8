#pragma once

#include <cstdint>
#include <map>

#include "api/member.h"
#include "base/clock.h"

namespace grapevine::progress {

// Decides whether members get even shares. They do as long as waiting for each other takes at most
// a tenth of their time. After that they do again once their progress has been alike for a while.
//
// Thread-compatible; pure: the caller passes in `now`.
class Pace {
 public:
  static constexpr double kMostWaiting = 0.1;   // of the time
  static constexpr Duration kFirstCredit = 2s;  // of waiting, besides that share
  static constexpr Duration kMostCredit = 300s;
  static constexpr Duration kTrial = 20s;  // for which progress must be alike

  // Members begin with even shares.
  explicit Pace(Time now) : since_(now), ticked_(now) {}

  bool even() const { return even_; }

  void NoteDone(api::MemberId member, int64_t samples) { done_[member] += samples; }
  // `idle` of the `members` have had no batches since the last call.
  void Tick(int64_t idle, int64_t members, Time now);

 private:
  void Begin(bool even, Time now);

  bool even_ = true;
  Time since_;
  Time ticked_;
  double credit_ = ToSeconds(kFirstCredit);
  std::map<api::MemberId, int64_t> done_;  // since `since_`
};

}  // namespace grapevine::progress
