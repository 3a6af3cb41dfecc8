#include "operator/coordinator/job.h"

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "base/log.h"
#include "base/text.h"
#include "fmt/format.h"
#include "operator/coordinator/plan.h"
#include "operator/coordinator/registrant_views.h"
#include "operator/coordinator/registration.h"
#include "operator/coordinator/worker_start.h"

namespace grapevine::coordinator {
namespace {

constexpr size_t kLongestMessage = 4096;
constexpr size_t kLongestDevice = 200;
constexpr size_t kLongestUnfrozen = 32 << 10;

}  // namespace

Job::Job(const JobConfig& config, const JobRecord& before, uint64_t first_request, Time now)
    : config_(config),
      registrants_{.next_request = first_request},
      aggregator_(before.bytes_sent),
      takeover_(registrants_, aggregator_, before, now),
      views_(config_, registrants_, before),
      leasing_(config_, registrants_, views_, before),
      broadcast_(registrants_, chief_, [this](topology::v1::Progress& progress, Time at) {
        health_.Fill(progress);
        leasing_.Fill(progress);
        progress.set_awaits_checkpoint(ending_.AwaitsCheckpoint(at));
      }) {
  if (registrants_.members > 0) training_since_ = takeover_.at();
  if (registrants_.members > 0 || before.incomplete) had_members_at_ = takeover_.at();
  UpdateChief();
}

void Job::SetConfig(const JobConfig& config) {
  const bool changed = config.spec_json != config_.spec_json;
  config_ = config;
  if (!changed || stage_ == Stage::kDone) return;
  for (auto& [id, registrant] : registrants_.by_id) SendSpec(registrant, config_);
}

// --- from the streams ---

absl::StatusOr<MemberId> Job::OnRegister(const topology::v1::Register& registration,
                                         std::shared_ptr<Sink> sink, Time now) {
  if (absl::Status status = CheckClaims(registration); !status.ok()) {
    sink->Send(RefusedMessage(std::string(status.message())));
    return status;
  }
  if (registration.job_uid() == config_.uid) {
    registrants_.next_member = std::max(registrants_.next_member, registration.member() + 1);
    views_.NoteEpoch(registration.view().epoch());
    takeover_.NoteEpoch(registration.view().epoch());
    const bool added = stage_ != Stage::kDone && takeover_.AddIfUnrecorded(registration, now);
    if (added && !training_since_) training_since_ = now;
  }
  mismatched_.erase(registration.pod());
  ending_.OnRegister(registration);
  if (Registrant* known = registrants_.Find(registration.member())) {
    if (MayResume(*known, registration, config_.uid)) {
      if (known->sink) known->sink->Close();
      known->sink = std::move(sink);
      if (absl::Status status = Resume(*known, registration, now); !status.ok()) return status;
      return known->id;
    }
    if (known->standing == Standing::kWaiting && known->pod_uid == registration.pod_uid()) {
      Erase(known->id, now);
    }
  }
  const MemberId id = registrants_.next_member++;
  Registrant& registrant = registrants_.by_id[id];
  registrant.id = id;
  registrant.pod_uid = registration.pod_uid();
  registrant.address = registration.address();
  registrant.sink = std::move(sink);
  registrant.rules.pod = registration.pod();
  registrant.rules.last_report = now;
  if (registration.holds_state() && registration.job_uid() == config_.uid) {
    registrant.rules.holds = membership::Holds::kState;
  }
  if (stage_ == Stage::kDone) {
    Send(registrant, StopMessage(stop_reason_));
    return id;
  }
  SendAssign(registrant, registration, config_, unfrozen_);
  return id;
}

bool Job::OnMismatch(const topology::v1::Register& registration, Time now) {
  const MismatchedWorker worker{
      .pod_uid = registration.pod_uid(),
      .protocol = registration.protocol(),
      .holds_model = registration.holds_state() && registration.job_uid() == config_.uid,
      .registered_at = now};
  return mismatched_.insert_or_assign(registration.pod(), worker).second;
}

absl::Status Job::Resume(Registrant& member, const topology::v1::Register& registration, Time now) {
  const bool awaited = std::exchange(member.awaited, false);
  if (awaited) {
    --registrants_.awaited;
    member.pod_uid = registration.pod_uid();
    LogInfo("member {} of pod {} has reconnected", member.id, member.rules.pod);
    if (absl::Status status = OnBuilt(member, registration.built()); !status.ok()) return status;
    chief_.Inherit(registration.chief());
  }
  member.has_heard = false;
  member.rules.broken_since.reset();
  member.rules.last_report = now;
  SendAssign(member, registration, config_, unfrozen_);
  views_.SendView(member);
  leasing_.OnResume(member.id, registration, /*adopt=*/awaited, now);
  SendPending(member);
  return absl::OkStatus();
}

// Requests may have been lost with the old stream, so they are sent again. The worker recognises
// the ids of those that it has done.
void Job::SendPending(Registrant& member) {
  if (stage_ == Stage::kDone) return Send(member, StopMessage(stop_reason_));
  if (stage_ == Stage::kFinishing) views_.SendFinish(member);
  ending_.SendPending(member.id);
  evaluations_.SendPending(member.id);
  saving_.SendPending(member.id);
}

bool Job::OnBroken(MemberId id, const Sink* sink, Time now) {
  Registrant* registrant = registrants_.Find(id);
  if (registrant == nullptr || registrant->sink.get() != sink) return false;
  registrant->sink.reset();
  registrant->rules.broken_since = now;
  leasing_.RemoveMember(id);
  if (registrant->standing == Standing::kDeparted ||
      (registrant->standing == Standing::kWaiting && !registrant->built)) {
    Erase(id, now);
    return false;
  }
  return true;
}

absl::StatusOr<bool> Job::OnMessage(MemberId id, const WorkerMessage& message, Time now) {
  Registrant* registrant = registrants_.Find(id);
  if (registrant == nullptr) return absl::NotFoundError("no such worker");
  registrant->rules.last_report = now;
  switch (message.kind_case()) {
    case WorkerMessage::kBuilt:
      if (absl::Status status = OnBuilt(*registrant, message.built()); !status.ok()) return status;
      return true;
    case WorkerMessage::kUnfit:
      return OnUnfit(*registrant, message.unfit());
    case WorkerMessage::kReady:
      return NoteReady(*registrant, message.ready(), now);
    case WorkerMessage::kUnreadable:
      if (!saving_.OnUnreadable(*registrant, message.unreadable())) return false;
      saving_.GiveUpUnreadable(unfit_);
      return true;
    case WorkerMessage::kReport:
      return OnReport(*registrant, message.report(), now);
    case WorkerMessage::kLeaseReturn:
      return leasing_.OnReturn(id, message.lease_return(), now);
    case WorkerMessage::kEvaluated:
      if (!evaluations_.OnEvaluated(id, message.evaluated(), now)) return false;
      if (message.evaluated().error().empty()) curves_.OnEvaluation(evaluations_.results().back());
      return true;
    case WorkerMessage::kCheckpointWritten: {
      const auto path = saving_.OnWritten(id, message.checkpoint_written(), now);
      if (path)
        ending_.OnCheckpoint(*registrant, *path, message.checkpoint_written().offered(), now);
      return path.has_value();
    }
    case WorkerMessage::kFinalized:
      if (!ending_.OnFinalized(*registrant, message.finalized(), now)) return false;
      health_.NoteFinalLoss(id, message.finalized().result().loss());
      return true;
    case WorkerMessage::kSliceEvaluated:
      return ending_.OnSliceEvaluated(*registrant, message.slice_evaluated(), now);
    case WorkerMessage::kLeave:
      OnLeave(*registrant, message.leave(), now);
      return true;
    case WorkerMessage::KIND_NOT_SET:
    case WorkerMessage::kRegister:
    case WorkerMessage::kRenew:  // answered by the gRPC service
      break;
  }
  return absl::InvalidArgumentError("the coordinator does not expect this message");
}

void Job::OnLeave(Registrant& registrant, const topology::v1::Leave& leave, Time now) {
  registrant.rules.leaving = std::string(Beginning(leave.reason(), kLongestMessage));
  registrant.saves_when_leaving = leave.can_save();
  ending_.OnLeave(registrant, leave.script_left());
  SendCurves();
  if (!leave.can_save()) return;
  registrant.stalled = false;  // its script waits for a request
  saving_.AwaitScript(registrant.id, now);
  leasing_.RemoveMember(registrant.id);
  leasing_.Release(registrant.id, now);
  if (registrant.released) Release(registrant.id);
}

void Job::Release(MemberId id) {
  Registrant* registrant = registrants_.Find(id);
  if (registrant == nullptr || registrant->standing != Standing::kDeparted) return;
  registrant->released = true;
  if (IsAsked(saving_.state().request, id)) saving_.Drop();
  if (registrant->saves_when_leaving) Send(*registrant, StopMessage("it has left the job"));
}

absl::Status Job::OnBuilt(Registrant& registrant, const topology::v1::Built& built) {
  if (const std::string refusal = leasing_.WhyUnlike(built); !refusal.empty()) {
    LogWarn("member {} of pod {} is refused: {}", registrant.id, registrant.rules.pod, refusal);
    Send(registrant, RefusedMessage(refusal));
    leasing_.OnRefused(registrant, built);
    return absl::FailedPreconditionError(refusal);
  }
  registrant.device = Beginning(built.device(), kLongestDevice);
  aggregator_.SetDevice(registrant.id, registrant.device);  // for one that was taken over
  if (leasing_.OnBuilt(registrant, built)) evaluations_.CountFromNow();
  saving_.Note(built.checkpoint());
  registrant.built = true;
  registrant.unfrozen = Beginning(built.script().unfrozen(), kLongestUnfrozen);
  if (unfrozen_.empty()) unfrozen_ = registrant.unfrozen;  // from an earlier coordinator
  return absl::OkStatus();
}

absl::StatusOr<bool> Job::OnUnfit(Registrant& registrant, const topology::v1::Unfit& unfit) {
  if (!IsReason(unfit.reason())) {
    return absl::InvalidArgumentError("unfit.reason must contain only letters");
  }
  if (registrants_.members > 0) {
    // The members have what this worker lacks, so the fault is in its pod, which ends and is
    // replaced.
    const std::string why = fmt::format("{}: {}", unfit.reason(), unfit.message());
    LogWarn("pod {} is refused: {}", registrant.rules.pod, why);
    Send(registrant, RefusedMessage(why));
    return false;
  }
  if (!unfit_) {
    unfit_ = {registrant.rules.pod, unfit.reason(),
              std::string(Beginning(unfit.message(), kLongestMessage))};
  }
  return true;
}

bool Job::OnReport(Registrant& registrant, const topology::v1::Report& report, Time now) {
  bool changed = false;
  for (const topology::v1::Warning& warning : report.warnings()) {
    changed |= health_.NoteWarning(registrant.id, warning);
  }
  changed |= NoteTransfer(registrant, report);
  if (registrant.standing == Standing::kWaiting) return changed;
  registrant.has_model = report.has_model();
  // The first report counts. What other scripts have unfrozen, their successors report.
  if (!report.unfrozen().empty() && registrant.unfrozen == unfrozen_) {
    unfrozen_ = Beginning(report.unfrozen(), kLongestUnfrozen);
    changed = true;
  }
  saving_.OnProgress(registrant.id, report.checkpoint_bytes(), now);
  // While the job trains, another member is asked instead.
  if (report.awaits_script() && !registrant.stalled && leasing_.recalled()) {
    saving_.AwaitScript(registrant.id, now);
  }
  aggregator_.Report(registrant.id, report);
  curves_.OnReport(registrant, report);
  if (report.has_later_result())
    changed |= ending_.OnLaterResult(registrant, report.later_result());
  changed |= leasing_.OnReport(registrant, report, now);
  if (registrant.standing == Standing::kDeparted || registrant.saves_when_leaving) return changed;
  changed |= health_.JudgeUpdates(registrant, report, now);
  if (stage_ != Stage::kDone) changed |= NoteActivity(registrant, report, now);
  if (stage_ == Stage::kFinishing) {
    changed |= ending_.OnReport(registrant, report, leasing_.parameters(), now);
  }
  return changed;
}

bool Job::NoteActivity(Registrant& member, const topology::v1::Report& report, Time now) {
  const bool stall_changed = health_.JudgeStall(member, report, now);
  if (member.id == chief_.chief()) broadcast_.OnChiefReport(report, now);
  const bool resigned = chief_.OnResigned(member.id, report.resigned());
  if (resigned)
    LogInfo("member {} has resigned; the chief is member {}", member.id, chief_.chief());
  if (!stall_changed && !resigned) return false;
  UpdateChief();
  broadcast_.SendToAll(now);
  return true;
}

void Job::SendCurves() {
  curves_.OnResult(ending_.result());
  curves_.Send(/*training=*/stage_ != Stage::kDone && !ending_.result());
}

void Job::StopEveryone(const std::string& reason) {
  stage_ = Stage::kDone;
  stop_reason_ = reason;
  SendCurves();
  for (auto& [id, registrant] : registrants_.by_id) Send(registrant, StopMessage(reason));
}

// --- from the reconciler ---

Snapshot Job::Observe() const {
  Snapshot snapshot{.known = true,
                    .had_registrants = registrants_.next_member > 1 || !mismatched_.empty(),
                    .mismatched = mismatched_,
                    .chief = chief_.chief(),
                    .chief_resigns = chief_.resigns(),
                    .taken_over_at = takeover_.at(),
                    .record_is_old = takeover_.record_is_old(),
                    .unfit = unfit_,
                    .summary = broadcast_.summary(),
                    .exchanges_completed = aggregator_.exchanges_completed(),
                    .exchanges_failed = aggregator_.exchanges_failed(),
                    .exchange = aggregator_.Exchange(),
                    .bytes_sent = aggregator_.bytes_sent(),
                    .ending = ending_.state(),
                    .evaluation = evaluations_.state(),
                    .saving = saving_.state(),
                    .training_since = training_since_,
                    .stopped = stage_ == Stage::kDone};
  AddRegistrants(registrants_.by_id, health_.log(), unfrozen_, snapshot);
  views_.Fill(snapshot);
  leasing_.Fill(snapshot);
  rates_.Fill(snapshot);
  health_.Fill(snapshot);
  if (snapshot.ending.finish_since) snapshot.pods_that_left = pods_that_left_;
  int64_t saved = 0;
  if (!saving_.checkpoints().empty()) {
    snapshot.checkpoint = saving_.checkpoints().back().path();
    saved = saving_.checkpoints().back().progress().samples();
  }
  snapshot.unsaved = snapshot.samples > saved;
  if (snapshot.unsaved) snapshot.unsaved_at = had_members_at_;
  return snapshot;
}

uint64_t Job::Apply(const Directives& directives, const Clock& clock) {
  const Time now = clock.Now();
  if (directives.leave_finish) {
    ending_.Cancel();
    if (stage_ == Stage::kFinishing) stage_ = Stage::kTraining;
  }
  if (directives.start != membership::Start::kNone) Begin(directives, now);
  if (directives.publish) Publish(*directives.publish, clock);
  for (const MemberId id : directives.release) Release(id);
  for (const membership::Removal& removal : directives.forget) {
    Registrant* registrant = registrants_.Find(removal.id);
    if (registrant == nullptr || registrant->standing == Standing::kMember) continue;
    LogInfo("waiting worker {} is removed: {}", removal.id, removal.reason);
    if (registrant->sink) registrant->sink->Close();
    Erase(removal.id, now);
  }
  for (const membership::Assignment& assignment : directives.assign) Assign(assignment);
  for (MemberId id : directives.stop_members) {
    if (Registrant* registrant = registrants_.Find(id)) ending_.StopLateWorker(*registrant);
  }
  if (directives.grant_leases) leasing_.SetGranting(*directives.grant_leases, now);
  if (directives.recall_leases && leasing_.RecallAll(now)) saving_.ResetTries();
  if (directives.finish && stage_ == Stage::kTraining) Finish(now);
  if (directives.idle) ending_.SendIdle();
  if (directives.settled) ending_.SetSettled(*directives.settled, now);
  if (directives.finalize) AskToFinalize(*directives.finalize, now);
  if (directives.evaluate) evaluations_.Ask(*directives.evaluate, now);
  if (directives.write_checkpoint) AskToSave(*directives.write_checkpoint, now);
  if (directives.stop) StopEveryone(*directives.stop);
  return views_.epoch();
}

void Job::Begin(const Directives& directives, Time now) {
  LogInfo("no worker is ready, so the job starts from {}",
          directives.start == membership::Start::kSeed         ? "the seed"
          : directives.start == membership::Start::kCheckpoint ? directives.start_checkpoint
                                                               : "the state of a surviving worker");
  const bool first = !training_since_;
  if (first) training_since_ = now;
  if (leasing_.ledger() == nullptr || directives.start == membership::Start::kSurvivor) return;
  if (const Registrant* starter = registrants_.Find(directives.FirstMember().value_or(0))) {
    health_.WarnOfLostProgress(*starter, directives.start, saving_.skipped(),
                               leasing_.ledger()->samples_done());
  }
  leasing_.SetBack(directives, saving_.checkpoints(), first);
  rates_.OnSetBack();
  curves_.OnStart();
  evaluations_.CountFromNow();
}

void Job::Publish(const Publication& publication, const Clock& clock) {
  const std::set<MemberId> lost(publication.lost.begin(), publication.lost.end());
  const Time now = clock.Now();
  const std::set<MemberId> changed = views_.SetGraph(publication);
  std::vector<RosterChange> changes;
  changes.reserve(publication.removed.size());
  for (const membership::Removal& removal : publication.removed) {
    changes.push_back(Depart(removal, lost.contains(removal.id), now));
  }
  for (const graph::Member& member : views_.graph().members()) {
    if (auto change = Admit(member.id)) changes.push_back(*std::move(change));
  }
  for (MemberId id : changed) {
    if (Registrant* member = registrants_.Find(id)) views_.SendView(*member);
  }
  const Time published = clock.Now();
  views_.NotePublished(publication, published);
  UpdateChief();
  broadcast_.SendToAll(published);
  leasing_.UpdateCentre(published);
  // Leases are sent after the views, because exchanges need views but no leases.
  for (RosterChange& change : changes) {
    Registrant* registrant = registrants_.Find(change.member);
    if (registrant == nullptr) continue;
    if (change.joined && registrant->sink) leasing_.AddMember(change.member, published);
    if (!change.joined && !registrant->sink) Erase(change.member, published);
  }
  for (RosterChange& change : changes) {
    change.noticed = publication.noticed;
    change.published = published;
    aggregator_.AddChange(std::move(change));
  }
}

RosterChange Job::Depart(const membership::Removal& removal, bool lost, Time now) {
  RosterChange change{.member = removal.id, .lost = lost, .reason = removal.reason};
  Registrant* member = registrants_.Find(removal.id);
  if (member == nullptr || member->standing != Standing::kMember) return change;
  LogInfo("member {} left: {}", removal.id, removal.reason);
  change.pod = member->rules.pod;
  pods_that_left_.insert(change.pod);
  member->standing = Standing::kDeparted;
  --registrants_.members;
  aggregator_.Leave(removal.id, lost);
  member->left_as_suspect = health_.log().IsSuspect(removal.id);
  health_.OnDeparted(removal.id);
  takeover_.OnDeparted(removal.id, now);
  leasing_.RemoveMember(removal.id);
  ending_.OnDeparted(*member);
  ending_.OnGone(removal.id, now);
  evaluations_.OnGone(removal.id, now);
  views_.SendView(*member);  // without neighbours, so that it offers no more exchanges to them
  if (member->sink && now - member->rules.last_report >= membership::kSilence) {
    member->sink->Close();
    member->sink.reset();
  }
  return change;
}

std::optional<RosterChange> Job::Admit(MemberId id) {
  Registrant* registrant = registrants_.Find(id);
  if (registrant == nullptr || registrant->standing != Standing::kWaiting) return std::nullopt;
  registrant->standing = Standing::kMember;
  registrant->transfer.clear();
  ++registrants_.members;
  if (!broadcast_.has_chief_state()) chief_.OnAdmitted(id);
  aggregator_.Admit(id, registrant->rules.pod, registrant->copy_seconds);
  aggregator_.SetDevice(id, registrant->device);
  health_.OnAdmitted(id);
  std::string how(membership::RoleName(registrant->rules.assigned));
  LogInfo("member {} of pod {} joined (start: {})", id, registrant->rules.pod, how);
  return RosterChange{.member = id,
                      .pod = registrant->rules.pod,
                      .joined = true,
                      .reason = std::move(how),
                      .device = registrant->device};
}

void Job::Erase(MemberId id, Time now) {
  if (const Registrant* registrant = registrants_.Find(id); registrant && registrant->awaited)
    --registrants_.awaited;
  registrants_.by_id.erase(id);
  leasing_.RemoveMember(id);
  leasing_.Release(id, now);
  if (IsAsked(saving_.state().request, id)) saving_.Drop();
  saving_.GiveUpUnreadable(unfit_);  // it may have been the last one still loading the checkpoint
}

void Job::Assign(const membership::Assignment& assignment) {
  topology::v1::Start start;
  start.set_never_trained(views_.epoch() == 0 && !takeover_.record_is_old());
  if (const progress::Ledger* ledger = leasing_.ledger(); ledger != nullptr && config_.scripted) {
    *start.mutable_batching() = ToProto(ledger->options().batching());
  }
  if (assignment.role == membership::Role::kSeed) start.set_checkpoint_path(config_.first_weights);
  SendStart(assignment, std::move(start), health_.log(), registrants_);
}

void Job::Finish(Time now) {
  stage_ = Stage::kFinishing;
  ending_.Begin(now, /*cut_short=*/leasing_.ledger() && !leasing_.ledger()->Finished());
  saving_.ResetTries();
  views_.PlanFinalAverage();
  broadcast_.SendToAll(now);  // so that a script knows how much was trained, also after a stop
  for (auto& [id, registrant] : registrants_.by_id) {
    registrant.settled = false;
    if (registrant.standing == Standing::kMember) views_.SendFinish(registrant);
  }
}

void Job::AskToFinalize(const Directives::ToMember& asked, Time now) {
  const std::optional<Pending>& before = ending_.state().finalize;
  if (before && config_.scripted) ending_.OnGone(before->member, now);  // the chief has resigned
  if (before && !saving_.state().request) evaluations_.NoteUnanswered(*before, now);
  ending_.AskToFinalize(asked, now);
}

void Job::AskToSave(const Directives::ToMember& asked, Time now) {
  const std::optional<Pending>& before = saving_.state().request;
  const Registrant* late = before ? registrants_.Find(before->member) : nullptr;
  // Its volume is not the cause.
  if (late != nullptr && (late->stalled || !late->sink)) saving_.Drop();
  ending_.StopCopying();
  saving_.Ask(asked, /*is_final=*/false, now);
}

// --- from time ---

void Job::Tick(Time now) {
  takeover_.Tick(now);
  std::erase_if(mismatched_, [now](const auto& each) {
    return now - each.second.registered_at >= membership::kReturn;
  });
  if (registrants_.members > 0) had_members_at_ = now;
  leasing_.Tick(now);
  rates_.Tick(takeover_.IsRecent(now), now);
  SendCurves();
  if (UpdateChief() || broadcast_.IsDue(now)) broadcast_.SendToAll(now);
}

void Job::Forgive(Duration pause) {
  for (auto& [id, registrant] : registrants_.by_id) {
    registrant.rules.last_report += pause;
    registrant.stalls.Forgive(pause);
    if (registrant.rules.broken_since) *registrant.rules.broken_since += pause;
  }
  for (auto& [pod, worker] : mismatched_) worker.registered_at += pause;
  evaluations_.Forgive(pause);
  saving_.Forgive(pause);
  ending_.Forgive(pause);
  takeover_.Forgive(pause);
  if (had_members_at_) *had_members_at_ += pause;
  leasing_.Forgive(pause);
}

Stage Job::DetailedStage() const {
  const EndState& end = ending_.state();
  const bool result = end.final_result && end.final_result->error.empty();
  // A script keeps running after it has reported its result.
  if (stage_ == Stage::kDone || (result && !config_.scripted)) return Stage::kDone;
  if (end.finalize || result) return Stage::kFinalizing;
  return stage_ == Stage::kTraining && registrants_.members == 0 ? Stage::kWaiting : stage_;
}

JobStats Job::Stats() const {
  JobStats stats{.stage = DetailedStage()};
  aggregator_.Fill(stats);
  views_.Fill(stats);
  leasing_.Fill(stats);
  rates_.Fill(stats);
  health_.Fill(stats);
  curves_.Fill(stats);
  stats.summary = broadcast_.summary();
  stats.evaluations.assign(evaluations_.results().begin(), evaluations_.results().end());
  const EndState& end = ending_.state();
  stats.result = ending_.result();
  stats.chief = end.finalize   ? end.finalize->member
                : stats.result ? stats.result->member
                               : chief_.chief();
  if (end.final_result) stats.final_checkpoint = end.final_result->checkpoint;
  stats.meeting = end.meeting;
  return stats;
}

// --- for a later coordinator ---

JobRecord Job::Record() {
  JobRecord record{.last_member = registrants_.next_member - 1, .progress = leasing_.Record()};
  views_.Fill(record);
  return record;
}

}  // namespace grapevine::coordinator
