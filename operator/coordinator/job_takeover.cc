#include "operator/coordinator/job_takeover.h"

#include "base/log.h"

namespace grapevine::coordinator {
namespace {

// Until the first member registers with a new coordinator, none counts as late, but no longer than
// this.
constexpr Duration kNobodyLimit = 60s;

}  // namespace

Takeover::Takeover(Registrants& registrants, StatsAggregator& aggregator, const JobRecord& before,
                   Time now)
    : registrants_(registrants),
      aggregator_(aggregator),
      made_at_(now),
      recorded_epoch_(before.epoch),
      record_is_old_(before.incomplete) {
  for (const JobRecord::Member& member : before.members) Await(member, now).built = true;
  registrants_.next_member = before.last_member + 1;
  if (before.last_epoch == 0) return;  // a new job
  at_ = now;
  if (registrants_.members == 0) return;
  LogInfo("took over the job at graph version {}: waiting for {} workers to reconnect",
          before.epoch, registrants_.members);
}

Registrant& Takeover::Await(const JobRecord::Member& member, Time now) {
  Registrant& registrant = registrants_.by_id[member.id];
  registrant.id = member.id;
  registrant.standing = Standing::kMember;
  registrant.address = member.address;
  registrant.awaited = true;
  registrant.rules.pod = member.pod;
  registrant.rules.last_report = now;
  aggregator_.TakeOver(member.id, member.pod);
  ++registrants_.members;
  ++registrants_.awaited;
  return registrant;
}

bool Takeover::IsRecent(Time now) const { return at_ && now - *at_ < membership::kSilence; }

bool Takeover::AddIfUnrecorded(const topology::v1::Register& registration, Time now) {
  const MemberId id = registration.member();
  const bool was_admitted = id != 0 && registration.has_built() && registration.holds_state() &&
                            registration.view().epoch() > recorded_epoch_;
  const bool known = registrants_.by_id.contains(id) || left_early_.contains(id);
  if (!IsRecent(now) || !was_admitted || known) return false;
  Await({.id = id, .pod = registration.pod(), .address = registration.address()}, now);
  return true;
}

void Takeover::OnDeparted(MemberId member, Time now) {
  if (IsRecent(now)) left_early_.insert(member);
}

void Takeover::Tick(Time now) {
  if (registrants_.awaited < registrants_.by_id.size() || now - made_at_ >= kNobodyLimit) return;
  for (auto& [id, registrant] : registrants_.by_id) {
    if (registrant.awaited) registrant.rules.last_report = now;
  }
}

void Takeover::Forgive(Duration pause) {
  if (at_) *at_ += pause;
}

}  // namespace grapevine::coordinator
