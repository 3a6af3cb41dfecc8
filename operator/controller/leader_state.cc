#include "operator/controller/leader_state.h"

#include <algorithm>
#include <utility>

#include "api/object_fields.h"
#include "base/check.h"
#include "operator/controller/object_store.h"

namespace grapevine::controller {
namespace {

using nlohmann::json;

// A released lease has the shortest length possible: the API has whole seconds.
constexpr Duration kReleased = 1s;

}  // namespace

LeaseRecord ReadLease(const json& lease) {
  const json& spec = api::Child(lease, "spec");
  return {.holder = api::Text(spec, "holderIdentity"),
          // Any lease expires within a day, whatever was written into it.
          .length = std::clamp<int64_t>(api::Integer(spec, "leaseDurationSeconds"), 0, 86'400) * 1s,
          .transitions = static_cast<int>(api::Integer(spec, "leaseTransitions")),
          .version = ResourceVersionOf(lease)};
}

LeaderState::LeaderState(LeaderOptions options) : options_(std::move(options)) {
  GRAPEVINE_CHECK(!options_.identity.empty());
  GRAPEVINE_CHECK(options_.length > options_.renew_deadline);
  GRAPEVINE_CHECK(options_.renew_deadline > options_.retry);
}

LeaderState::Next LeaderState::NextStep(Time now) const {
  if (lost_) return {Step::kLost};
  return leading_ ? NextAsLeader(now) : NextAsCandidate(now);
}

LeaderState::Next LeaderState::NextAsLeader(Time now) const {
  const Time deadline = renewed_at_ + options_.renew_deadline;
  if (now >= deadline) return {Step::kLost};
  if (now < not_before_) return {Step::kWait, std::min(not_before_, deadline)};
  if (!known_) return {Step::kRead};
  const Time due = renewed_at_ + options_.retry;
  if (now < due) return {Step::kWait, due};
  return {Step::kRenew};
}

LeaderState::Next LeaderState::NextAsCandidate(Time now) const {
  if (now < not_before_) return {Step::kWait, not_before_};
  if (!known_) return {Step::kRead};
  if (!seen_) return {Step::kCreate};
  // A lease with our own identity was left by an earlier run of this process.
  const Time runs_out = changed_at_ + seen_->length;
  if (seen_->holder.empty() || seen_->holder == options_.identity || now >= runs_out) {
    return {Step::kTake};
  }
  const Time look = std::min(looked_at_ + options_.look_interval, runs_out);
  if (now < look) return {Step::kWait, look};
  return {Step::kRead};
}

LeaseRecord LeaderState::Ours() const {
  const int before = seen_ ? seen_->transitions : -1;
  const bool same = seen_ && seen_->holder == options_.identity;
  return {.holder = options_.identity,
          .length = options_.length,
          .transitions = same ? before : before + 1,
          .version = version()};
}

LeaseRecord LeaderState::Released() const {
  LeaseRecord record = Ours();
  record.holder.clear();
  record.length = kReleased;
  return record;
}

void LeaderState::OnRead(const std::optional<LeaseRecord>& record, Time now) {
  if (record != seen_) changed_at_ = now;
  seen_ = record;
  known_ = true;
  looked_at_ = now;
  // Without the lease there is no leader. The first process that creates it again is the next one.
  if (leading_ && (!record || record->holder != options_.identity)) lost_ = true;
}

void LeaderState::OnWritten(const LeaseRecord& record, Time began) {
  seen_ = record;
  known_ = true;
  leading_ = true;
  renewed_at_ = began;
}

void LeaderState::OnConflict() { known_ = false; }

void LeaderState::OnFailed(Time now) {
  known_ = false;  // the write may have succeeded nevertheless
  not_before_ = now + (leading_ ? options_.retry / 2 : options_.retry);
}

}  // namespace grapevine::controller
