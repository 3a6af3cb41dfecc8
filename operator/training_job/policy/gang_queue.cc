#include "operator/training_job/policy/gang_queue.h"

#include <algorithm>
#include <tuple>

namespace grapevine::training_job {

std::optional<controller::Request> GangQueue::Report(const controller::Request& job,
                                                     const std::optional<GangDemand>& demand,
                                                     Time now) {
  Note(job, demand);
  if (!reservation_ || !reservation_->begun) Choose(now);
  if (reservation_ && reservation_->begun) Continue(now);
  const auto waiter = waiters_.find(job);
  if (!reservation_ || waiter == waiters_.end() || !waiter->second.gives) return std::nullopt;
  return reservation_->job;
}

void GangQueue::Note(const controller::Request& job, const std::optional<GangDemand>& demand) {
  if (demand && !demand->trains) {
    waiters_[job].demand = *demand;
    return;
  }
  waiters_.erase(job);
  if (reservation_ && reservation_->job == job) End();
}

std::optional<controller::Request> GangQueue::NextInLine(Time now) const {
  int64_t offered = 0;
  for (const auto& [job, waiter] : waiters_) {
    if (waiter.demand.blocked && waiter.demand.can_give_way) offered += waiter.demand.held;
  }
  std::optional<controller::Request> due;
  const auto rank = [](const Waiter& waiter) {
    return std::tie(waiter.failed_reservations, waiter.demand.created);
  };
  const Waiter* best = nullptr;
  for (const auto& [job, waiter] : waiters_) {  // jobs of the same second go by name
    const GangDemand& demand = waiter.demand;
    const bool fits = demand.minimum <= offered + (demand.can_give_way ? 0 : demand.held);
    if (!demand.blocked || !fits || now < waiter.backoff_until) continue;
    if (best != nullptr && rank(*best) <= rank(waiter)) continue;
    best = &waiter;
    due = job;
  }
  return due;
}

void GangQueue::Choose(Time now) {
  const std::optional<controller::Request> due = NextInLine(now);
  if (!due) return reservation_.reset();
  if (!reservation_ || reservation_->job != *due)
    reservation_ = Reservation{.job = *due, .due_since = now};
  if (now - reservation_->due_since < kDebounce) return;
  reservation_ = Reservation{.job = *due, .due_since = now, .begun = true, .freed_at = now};
}

void GangQueue::Continue(Time now) {
  Waiter& first = waiters_.at(reservation_->job);
  const bool lacks = first.demand.held < first.demand.minimum;
  for (auto& [job, waiter] : waiters_) {
    const GangDemand& demand = waiter.demand;
    if (job == reservation_->job) continue;
    // One that takes some of the freed capacity gives it back too, unless it is enough to train.
    if (lacks && demand.blocked && demand.held > 0) waiter.gives = true;
    if (!demand.can_give_way || demand.held >= demand.minimum) waiter.gives = false;
    if (waiter.gives && demand.held + demand.leaving > 0) reservation_->freed_at = now;
  }
  if (now - reservation_->freed_at < kStartTimeout &&
      now - reservation_->due_since < kMaxReservation)
    return;
  if (lacks) {
    const int doublings = std::min(first.failed_reservations++, kMostDoublings);
    first.backoff_until = now + kFirstBackoff * (1 << doublings);
  }
  End();
}

void GangQueue::End() {
  reservation_.reset();
  for (auto& [job, waiter] : waiters_) waiter.gives = false;
}

}  // namespace grapevine::training_job
