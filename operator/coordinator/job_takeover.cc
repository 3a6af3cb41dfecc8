// The part of Job that passes a job on from one coordinator to the next: see job_record.h.

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "operator/coordinator/job.h"

namespace grapevine::coordinator {
namespace {

// Until the first member registers with a new coordinator, none counts as late, but no longer than
// this.
constexpr Duration kNobodyLimit = 60s;

}  // namespace

void Job::TakeOver(const JobRecord& before, Time now) {
  epoch_ = graph_epoch_ = epoch_before_ = before.epoch;
  record_is_old_ = before.incomplete;
  graph_ = std::make_shared<const graph::Graph>(before.graph);
  if (config_.averages_at_once) tree_.Span(*graph_);
  progress_before_ = before.progress;
  for (const JobRecord::Member& member : before.members) {
    Registrant& registrant = registrants_.by_id[member.id];
    registrant.id = member.id;
    registrant.standing = Standing::kMember;
    registrant.address = member.address;
    registrant.built = true;
    registrant.awaited = true;
    registrant.rules.pod = member.pod;
    registrant.rules.last_report = now;
    aggregator_.Admit(member.id, member.pod, /*copy_seconds=*/0);
  }
  members_ = awaited_ = registrants_.by_id.size();
  first_epoch_ = before.last_epoch + 1;
  next_member_ = before.last_member + 1;
  if (before.last_epoch == 0) return;  // a new job
  taken_over_at_ = now;
  if (members_ > 0 || before.incomplete) had_members_at_ = now;
  if (members_ == 0) return;
  training_since_ = now;
  LogInfo("took over the job at graph version {}: waiting for {} workers to reconnect", epoch_,
          members_);
}

bool Job::JustTakenOver(Time now) const {
  return taken_over_at_ && now - *taken_over_at_ < membership::kSilence;
}

bool Job::IsNewerThanRecord(const topology::v1::Register& registration, Time now) const {
  return JustTakenOver(now) && !stopped_ && registration.job_uid() == config_.uid &&
         registration.member() != 0 && registration.has_built() && registration.holds_state() &&
         registration.view().epoch() > epoch_before_ &&
         !registrants_.by_id.contains(registration.member()) &&
         !left_early_.contains(registration.member());
}

void Job::AddMissing(const topology::v1::Register& registration, Time now) {
  Registrant& registrant = registrants_.by_id[registration.member()];
  registrant.id = registration.member();
  registrant.standing = Standing::kMember;
  registrant.address = registration.address();
  registrant.awaited = true;
  registrant.rules.pod = registration.pod();
  registrant.rules.last_report = now;
  aggregator_.Admit(registrant.id, registration.pod(), /*copy_seconds=*/0);
  ++members_;
  ++awaited_;
  if (!training_since_) training_since_ = now;
}

void Job::TakeOverProgress() {
  const auto before = std::exchange(progress_before_, std::nullopt);
  if (!before) return;
  if (const absl::Status status = dispatcher_->Restore(*before); !status.ok()) {
    LogError("the recorded progress cannot be used and starts at zero: {}", status.ToString());
    return;
  }
  samples_before_ = dispatcher_->ledger().samples_done();
  evaluation_.data_epochs = dispatcher_->ledger().data_epochs_done();
  used_up_recorded_ = dispatcher_->ledger().Finished();
}

void Job::AwaitMembers(Time now) {
  if (awaited_ < registrants_.by_id.size() || now - made_at_ >= kNobodyLimit) return;
  for (auto& [id, registrant] : registrants_.by_id) {
    if (registrant.awaited) registrant.rules.last_report = now;
  }
}

JobRecord Job::Record() {
  JobRecord record{.epoch = graph_epoch_,
                   .last_epoch = std::max(epoch_, first_epoch_ - 1),
                   .last_member = next_member_ - 1,
                   .graph = *graph_};
  recorded_ = Recorded{.used_up = false, .last_reports = {}};
  for (const auto& [id, registrant] : registrants_.by_id) {
    recorded_->last_reports[id] = registrant.last_report;
    if (graph_->Contains(id)) {
      record.members.push_back(
          {.id = id, .pod = registrant.rules.pod, .address = registrant.address});
    }
  }
  if (dispatcher_) {
    recorded_->used_up = dispatcher_->ledger().Finished();
    record.progress = dispatcher_->ledger().Snapshot();
  } else {
    record.progress = progress_before_;
  }
  return record;
}

bool Job::NoteRecorded() {
  const auto recorded = std::exchange(recorded_, std::nullopt);
  if (!recorded) return false;
  for (const auto& [id, report] : recorded->last_reports) {
    if (Registrant* registrant = registrants_.Find(id)) registrant->recorded_report = report;
  }
  return recorded->used_up && !std::exchange(used_up_recorded_, true);
}

}  // namespace grapevine::coordinator
