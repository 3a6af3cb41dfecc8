// The part of Job that reports its state: Observe and Stats.

#include <map>
#include <optional>
#include <vector>

#include "operator/coordinator/job.h"

namespace grapevine::coordinator {
namespace {

void AddRegistrants(const std::map<MemberId, Registrant>& registrants, const HealthLog& health,
                    Snapshot& snapshot) {
  for (const auto& [id, registrant] : registrants) {
    if (!registrant.built) continue;
    const bool departed = registrant.standing == Standing::kDeparted;
    RegistrantView& view = (departed ? snapshot.departed : snapshot.registrants).emplace_back();
    view.rules = registrant.rules;
    view.rules.id = id;
    view.rules.member = registrant.standing == Standing::kMember;
    view.rules.dials_only = registrant.address.empty();
    view.awaited = registrant.awaited;
    view.pod_uid = registrant.pod_uid;
    view.address = registrant.address;
    view.connected = registrant.sink != nullptr;
    view.settled = registrant.settled;
    view.suspect = health.IsSuspect(id);
    view.stalled = registrant.stalled;
    if (registrant.standing == Standing::kWaiting) view.transfer = registrant.transfer;
  }
}

void AddProgress(const progress::Ledger& ledger, Snapshot& snapshot) {
  snapshot.samples = ledger.samples_done();
  snapshot.samples_total = ledger.samples_total();
  snapshot.data_epochs_done = ledger.data_epochs_done();
  snapshot.samples_used_up = ledger.Finished();
  snapshot.fraction = ledger.percent() / 100;
  snapshot.data_epochs = ledger.ScheduleFraction();
  snapshot.leases_out = ledger.leases_out() > 0;
}

}  // namespace

Snapshot Job::Observe() const {
  Snapshot snapshot{.known = true,
                    .had_registrants = next_member_ > 1,
                    .graph = graph_,
                    .chief = chief_.chief(),
                    .chief_resigns = chief_.resigns(),
                    .epoch = epoch_,
                    .views_unknown = epoch_ != graph_epoch_,
                    .taken_over_at = taken_over_at_,
                    .record_is_old = record_is_old_,
                    .unfit = unfit_,
                    .warnings = warnings_,
                    .unhealthy = health_.entries(),
                    .diverged = update_monitor_.diverged(),
                    .summary = summary_,
                    .used_up_recorded = used_up_recorded_,
                    .samples_per_second = samples_rate_.PerSecond().value_or(0),
                    .guessing_for = loss_monitor_.guessing_for(),
                    .exchanges_completed = aggregator_.exchanges_completed(),
                    .exchanges_failed = aggregator_.exchanges_failed(),
                    .exchange = aggregator_.Exchange(),
                    .ending = ending_.state(),
                    .evaluation = evaluation_,
                    .saving = saving_.state(),
                    .training_since = training_since_,
                    .leases_recalled_since = leases_recalled_since_,
                    .stopped = stopped_};
  AddRegistrants(registrants_.by_id, health_, snapshot);
  if (snapshot.ending.finish_since) snapshot.pods_that_left = pods_that_left_;
  int64_t saved = 0;
  if (!saving_.checkpoints().empty()) {
    snapshot.checkpoint = saving_.checkpoints().back().path();
    saved = saving_.checkpoints().back().progress().samples();
  }
  if (dispatcher_) {
    AddProgress(dispatcher_->ledger(), snapshot);
    if (snapshot.samples > saved) snapshot.unsaved_at = had_members_at_;
  }
  return snapshot;
}

JobStats Job::Stats() const {
  JobStats stats;
  aggregator_.Fill(stats);
  for (MemberStats& member : stats.members) {
    if (const graph::Member* found = graph_->Find(member.id)) member.side = found->side;
  }
  const Snapshot now = Observe();
  const bool result = now.ending.final_result && now.ending.final_result->error.empty();
  // A script keeps running after it has reported its result.
  stats.stage = now.stopped || (result && !config_.scripted) ? Stage::kDone
                : now.ending.finalize || result              ? Stage::kFinalizing
                : now.ending.finish_since                    ? Stage::kFinishing
                : members_ > 0                               ? Stage::kTraining
                                                             : Stage::kWaiting;
  stats.unhealthy = now.unhealthy;
  for (const auto& [reason, warning] : warnings_) stats.warnings[reason] = warning.message;
  stats.summary = summary_;
  stats.graph_epoch = epoch_;
  stats.graph_changes = graph_changes_;
  stats.graph_members = graph_->size();
  stats.graph_edges = graph_->edge_count();
  stats.graph_edits = graph_edits_;
  stats.publish_seconds = publish_seconds_;
  stats.exchanges_per_second = exchanges_rate_.PerSecond();
  stats.samples = now.samples;
  stats.samples_before = samples_before_;
  stats.samples_total = now.samples_total;
  stats.data_epochs = now.data_epochs;
  stats.total_data_epochs =
      dispatcher_ ? dispatcher_->ledger().options().data_epochs : config_.data_epochs;
  stats.fraction = now.fraction;
  stats.samples_per_second = samples_rate_.PerSecond();
  if (now.samples_per_second > 0) {
    stats.remaining_seconds =
        static_cast<double>(now.samples_total - now.samples) / now.samples_per_second;
  }
  stats.evaluations.assign(evaluations_.begin(), evaluations_.end());
  stats.result = ending_.result();
  stats.chief = now.ending.finalize ? now.ending.finalize->member
                : stats.result      ? stats.result->member
                                    : now.chief;
  if (now.ending.final_result) stats.final_checkpoint = now.ending.final_result->checkpoint;
  stats.meeting = now.ending.meeting;
  return stats;
}

}  // namespace grapevine::coordinator
