#include "operator/coordinator/lease_dispatcher.h"

#include <algorithm>
#include <limits>
#include <tuple>
#include <utility>
#include <vector>

#include "base/log.h"
#include "operator/coordinator/plan.h"
#include "operator/progress/continuation.h"

namespace grapevine::coordinator {
namespace {

void WriteRange(const progress::BatchRange& range, topology::v1::BatchRange* out) {
  out->set_data_epoch(range.data_epoch);
  out->set_first_batch(range.first_batch);
  out->set_end_batch(range.end_batch);
}

std::vector<progress::BatchRange> ReadRanges(
    const google::protobuf::RepeatedPtrField<topology::v1::BatchRange>& ranges) {
  std::vector<progress::BatchRange> found;
  for (const topology::v1::BatchRange& range : ranges) {
    found.push_back({range.data_epoch(), range.first_batch(), range.end_batch()});
  }
  return found;
}

HubMessage ToMessage(const progress::Lease& lease) {
  HubMessage message;
  message.mutable_lease()->set_lease(lease.id);
  if (lease.place) message.mutable_lease()->set_place(*lease.place);
  for (const progress::BatchRange& range : lease.ranges) {
    WriteRange(range, message.mutable_lease()->add_ranges());
  }
  return message;
}

HubMessage RecallMessage(uint64_t lease) {
  HubMessage message;
  message.mutable_recall()->set_lease(lease);
  return message;
}

}  // namespace

progress::Progress FromProto(const topology::v1::JobProgress& progress) {
  return {.samples = progress.samples(),
          .data_epoch = progress.data_epoch(),
          .done = ReadRanges(progress.done()),
          .batching = FromProto(progress.batching())};
}

LeaseDispatcher::LeaseDispatcher(const progress::LedgerOptions& options,
                                 std::function<void(MemberId, const HubMessage&)> send)
    : send_(std::move(send)), ledger_(options) {
  ledger_.SetSuspended(true);
}

void LeaseDispatcher::SetStep(MemberId member, int64_t samples) {
  ledger_.SetStep(member, samples);
  const progress::LedgerOptions& job = ledger_.options();
  if (samples != job.step_batches / world_.size * job.batch_size) other_size_.insert(member);
}

bool LeaseDispatcher::AwaitsFirstMembers(Time now) {
  if (!starts_ || members_.empty()) return starts_;
  first_member_at_ = first_member_at_.value_or(now);
  starts_ = std::ssize(members_) < world_.first_members &&
            (world_.always_even || now - *first_member_at_ < kStartWait);
  if (!starts_) first_member_at_.reset();
  return starts_;
}

void LeaseDispatcher::UpdateShares(Time now) {
  const auto is_alike = [this](MemberId member) { return !other_size_.contains(member); };
  if (world_.size == 1 || std::ssize(members_) != world_.size || !hung_.empty() ||
      !std::ranges::all_of(members_, is_alike)) {
    pace_.reset();
    return shares_.reset();
  }
  if (!pace_) pace_.emplace(now);
  if (!pace_->even() && !world_.always_even) return shares_.reset();
  if (!shares_ || !shares_->Holds(members_)) shares_.emplace(ledger_, members_);
}

bool LeaseDispatcher::HasEnough(MemberId member) const {
  const progress::Ledger::Held& held = ledger_.HeldBy(member);
  if (held.leases.size() >= kMostLeases) return true;
  const std::optional<double> seconds = ledger_.SecondsFor(member, held.unreported);
  const int64_t step = ledger_.BatchesInStep(member);
  if (held.unreported < step) return false;
  if (!shares_ && ledger_.options().by_data_epoch && ledger_.NextDataEpochBegins(member)) {
    return held.unreported > kLastOfDataEpoch * step &&
           seconds.value_or(1) > ToSeconds(kNearlyDone);
  }
  return seconds ? *seconds > ToSeconds(kEnough)
                 : 2 * held.unreported > ledger_.FirstBatches(member);
}

// Grants one lease at a time, so that members share the last batches and the first to ask does not
// get them all.
void LeaseDispatcher::Serve(MemberId member, Time now) {
  hungry_.erase(member);
  if (!members_.contains(member) || hung_.contains(member) || member == centre_) return;
  if (AwaitsFirstMembers(now)) {
    hungry_.insert(member);
    return;
  }
  UpdateShares(now);
  if (!stopping_.empty() || HasEnough(member)) return;
  const auto lease = shares_ ? shares_->Grant(member) : ledger_.Grant(member, members_.size());
  if (lease) return send_(member, ToMessage(*lease));
  hungry_.insert(member);
  if (!shares_ && ledger_.HeldBy(member).leases.empty()) Recall(member, now);
}

void LeaseDispatcher::ServeAll(Time now) {
  for (MemberId member : members_) Serve(member, now);
}

// Recalls only if another member needs longer for all its remaining batches than `idle` for a step.
// Otherwise two idle members would pass the last batches back and forth.
void LeaseDispatcher::Recall(MemberId idle, Time now) {
  const double one_step = ledger_.SecondsFor(idle, ledger_.BatchesInStep(idle)).value_or(0);
  const bool worth_it = std::ranges::any_of(ledger_.held(), [&](const auto& entry) {
    const auto& [owner, held] = entry;
    const std::optional<double> rest = ledger_.SecondsFor(owner, held.unreported);
    return owner != idle && (!rest || *rest > one_step);
  });
  auto last = recalled_at_.find(idle);
  if (!worth_it || (last != recalled_at_.end() && now - last->second < kRecallPause)) return;
  std::optional<progress::RecallRequest> recall = ledger_.Recall(idle, now);
  if (!recall) return;
  recalled_at_[idle] = now;
  send_(recall->owner, RecallMessage(recall->lease));
}

// Members with the fewest batches come first. `last`, which has just returned some, comes last.
void LeaseDispatcher::ServeHungry(Time now, MemberId last) {
  if (ledger_.NothingFree()) return;
  std::vector<MemberId> hungry(hungry_.begin(), hungry_.end());
  std::ranges::sort(hungry, {}, [&](MemberId id) {
    return std::tuple(id == last, ledger_.HeldBy(id).unreported, id);
  });
  for (MemberId member : hungry) Serve(member, now);
}

void LeaseDispatcher::AddMember(MemberId member, Time now) {
  members_.insert(member);
  if (starts_) return ServeAll(now);
  Serve(member, now);
}

void LeaseDispatcher::RemoveMember(MemberId member) {
  if (members_.erase(member) > 0) pace_.reset();
  hungry_.erase(member);
  recalled_at_.erase(member);
  hung_.erase(member);
}

void LeaseDispatcher::Release(MemberId member, Time now) {
  steps_.erase(member);
  stopping_.erase(member);
  other_size_.erase(member);
  ledger_.Release(member);
  ServeHungry(now);
}

void LeaseDispatcher::Credit(MemberId member, uint64_t lease, int64_t batches_done, Time now) {
  // Fails if another member owns the lease by now. This is why each sample counts only once.
  const absl::StatusOr<int64_t> samples = ledger_.Report(member, lease, batches_done, now);
  if (samples.ok() && pace_ && members_.contains(member)) pace_->NoteDone(member, *samples);
}

void LeaseDispatcher::OnReport(MemberId member, const topology::v1::Report& report, Time now) {
  if (stopping_.empty() && !ledger_.Finished()) {
    stopped_at_ = report.stops_early() ? std::optional(ledger_.ScheduleFraction()) : std::nullopt;
  }
  if (report.samples_per_second() > 0) {
    ledger_.SetRate(member, report.samples_per_second());
  }
  const int64_t done_before = ledger_.samples_done();
  for (const topology::v1::LeaseProgress& lease : report.leases()) {
    Credit(member, lease.lease(), lease.batches_done(), now);
  }
  if (!report.untrained().empty()) ledger_.Reopen(ReadRanges(report.untrained()));
  int64_t& steps = steps_[member];
  if (report.steps() != steps) hung_.erase(member);
  steps = report.steps();
  if (!report.stops_early()) {
    stopping_.erase(member);
  } else if (stopping_.insert(member).second) {
    RecallAll(now);
  }
  EndIfStopped();
  Serve(member, now);
  // Others may have waited for these batches.
  if (shares_ && ledger_.samples_done() != done_before) ServeHungry(now);
}

void LeaseDispatcher::EndIfStopped() {
  if (stopping_.empty() || ledger_.suspended() || ledger_.leases_out() > 0) return;
  ledger_.Reset(std::numeric_limits<int64_t>::max());
}

void LeaseDispatcher::OnReturn(MemberId member, const topology::v1::LeaseReturn& answer, Time now) {
  // NotFound: the lease has expired or is done, so there is nothing left to free.
  ledger_.Return(member, answer.lease(), answer.batches_done(), answer.first_unused(), now)
      .IgnoreError();
  EndIfStopped();
  ServeHungry(now, member);
}

void LeaseDispatcher::Adopt(MemberId member, const topology::v1::Register& registration) {
  starts_ = false;
  for (const topology::v1::LeaseClaim& claim : registration.leases()) {
    const progress::Lease lease{
        .id = claim.lease(), .owner = member, .ranges = ReadRanges(claim.ranges())};
    const absl::StatusOr<bool> out = ledger_.Adopt(lease, claim.batches_done());
    if (!out.ok()) {
      LogWarn("member {} reported an invalid lease: {}", member,
              std::string(out.status().message()));
    }
  }
}

void LeaseDispatcher::OnResume(MemberId member, const topology::v1::Register& registration,
                               Time now) {
  std::set<uint64_t> has;
  std::set<uint64_t> unfinished;
  for (const topology::v1::LeaseClaim& claim : registration.leases()) {
    Credit(member, claim.lease(), claim.batches_done(), now);
    has.insert(claim.lease());
    if (!claim.finished()) unfinished.insert(claim.lease());
  }
  std::set<uint64_t> owned;
  for (const progress::Lease& lease : ledger_.LeasesOf(member)) {
    owned.insert(lease.id);
    if (!has.contains(lease.id)) send_(member, ToMessage(lease));
  }
  for (uint64_t lease : unfinished) {
    if (!owned.contains(lease)) send_(member, RecallMessage(lease));
  }
  AddMember(member, now);
}

void LeaseDispatcher::SetCentre(std::optional<MemberId> member, Time now) {
  if (member == centre_) return;
  const auto before = std::exchange(centre_, member);
  if (member) {
    hungry_.erase(*member);
    SendRecalls(ledger_.RecallAll(now, member));
  }
  if (before) Serve(*before, now);
}

void LeaseDispatcher::SetGranting(bool granting, Time now) {
  if (ledger_.suspended() == !granting) return;
  ledger_.SetSuspended(!granting);
  if (!granting) return;
  pace_.reset();
  ServeAll(now);
}

void LeaseDispatcher::RecallAll(Time now) { SendRecalls(ledger_.RecallAll(now)); }

void LeaseDispatcher::SendRecalls(const std::vector<progress::RecallRequest>& recalls) {
  for (const progress::RecallRequest& recall : recalls) {
    send_(recall.owner, RecallMessage(recall.lease));
  }
}

void LeaseDispatcher::Tick(Time now) {
  for (const progress::Lease& lease : ledger_.Expire(now)) {
    hungry_.erase(lease.owner);
    hung_.insert(lease.owner);
  }
  if (pace_ && !ledger_.suspended()) {
    const bool was_even = pace_->even();
    const auto is_idle = [this](MemberId id) { return ledger_.HeldBy(id).leases.empty(); };
    pace_->Tick(std::ranges::count_if(hungry_, is_idle), world_.size, now);
    if (pace_->even() != was_even && !world_.always_even && !ledger_.Finished()) {
      LogInfo("{}", was_even
                        ? "a worker is slower than the others, so they get a part of its batches"
                        : "the workers are equally fast again, so they get even shares");
      ServeAll(now);
    }
  }
  ServeHungry(now);
}

void LeaseDispatcher::Reset(int64_t batches_before) {
  ledger_.Reset(batches_before);
  shares_.reset();
  starts_ = true;
}

topology::v1::JobProgress LeaseDispatcher::Progress() const {
  const progress::Progress now = ledger_.Snapshot();
  topology::v1::JobProgress progress;
  progress.set_samples(now.samples);
  progress.set_data_epoch(now.data_epoch);
  *progress.mutable_batching() = ToProto(now.batching);
  for (const progress::BatchRange& range : now.done) WriteRange(range, progress.add_done());
  return progress;
}

absl::Status LeaseDispatcher::Restore(const progress::Progress& progress) {
  const absl::StatusOr<progress::Progress> continued = Continue(progress, ledger_.options());
  shares_.reset();
  starts_ = true;
  return continued.ok() ? ledger_.Restore(*continued) : continued.status();
}

}  // namespace grapevine::coordinator
