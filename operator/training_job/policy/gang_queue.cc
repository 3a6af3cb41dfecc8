#include "operator/training_job/policy/gang_queue.h"

#include <algorithm>
#include <tuple>

namespace grapevine::training_job {

std::optional<controller::Request> Turns::Report(const controller::Request& job,
                                                 const std::optional<Need>& need, Time now) {
  Note(job, need);
  if (!turn_ || !turn_->begun) Choose(now);
  if (turn_ && turn_->begun) Continue(now);
  const auto waiter = waiters_.find(job);
  if (!turn_ || waiter == waiters_.end() || !waiter->second.gives) return std::nullopt;
  return turn_->job;
}

void Turns::Note(const controller::Request& job, const std::optional<Need>& need) {
  if (need && !need->trains) {
    waiters_[job].need = *need;
    return;
  }
  waiters_.erase(job);
  if (turn_ && turn_->job == job) End();
}

std::optional<controller::Request> Turns::WhoIsDue(Time now) const {
  int64_t offered = 0;
  for (const auto& [job, waiter] : waiters_) {
    if (waiter.need.stuck && waiter.need.can_give) offered += waiter.need.held;
  }
  std::optional<controller::Request> due;
  const auto rank = [](const Waiter& waiter) {
    return std::tie(waiter.turns_in_vain, waiter.need.created);
  };
  const Waiter* best = nullptr;
  for (const auto& [job, waiter] : waiters_) {  // jobs of the same second go by name
    const Need& need = waiter.need;
    const bool fits = need.minimum <= offered + (need.can_give ? 0 : need.held);
    if (!need.stuck || !fits || now < waiter.passed_over_until) continue;
    if (best != nullptr && rank(*best) <= rank(waiter)) continue;
    best = &waiter;
    due = job;
  }
  return due;
}

void Turns::Choose(Time now) {
  const std::optional<controller::Request> due = WhoIsDue(now);
  if (!due) return turn_.reset();
  if (!turn_ || turn_->job != *due) turn_ = Turn{.job = *due, .due_since = now};
  if (now - turn_->due_since < kSettle) return;
  turn_ = Turn{.job = *due, .due_since = now, .begun = true, .freed_at = now};
}

void Turns::Continue(Time now) {
  Waiter& first = waiters_.at(turn_->job);
  const bool lacks = first.need.held < first.need.minimum;
  for (auto& [job, waiter] : waiters_) {
    const Need& need = waiter.need;
    if (job == turn_->job) continue;
    // One that takes some of the freed room gives it back too, unless it is enough to train.
    if (lacks && need.stuck && need.held > 0) waiter.gives = true;
    if (!need.can_give || need.held >= need.minimum) waiter.gives = false;
    if (waiter.gives && need.held + need.leaving > 0) turn_->freed_at = now;
  }
  if (now - turn_->freed_at < kPatience && now - turn_->due_since < kLongest) return;
  if (lacks) {
    const int doublings = std::min(first.turns_in_vain++, kMostDoublings);
    first.passed_over_until = now + kFirstPassOver * (1 << doublings);
  }
  End();
}

void Turns::End() {
  turn_.reset();
  for (auto& [job, waiter] : waiters_) waiter.gives = false;
}

}  // namespace grapevine::training_job
