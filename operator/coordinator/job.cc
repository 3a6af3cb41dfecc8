#include "operator/coordinator/job.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <utility>

#include "absl/strings/ascii.h"
#include "api/versions.h"
#include "base/log.h"
#include "base/text.h"
#include "fmt/format.h"
#include "operator/coordinator/plan.h"
#include "operator/graph/star.h"

namespace grapevine::coordinator {
namespace {

constexpr Duration kProgressInterval = 1s;
constexpr Duration kRateInterval = 1s;
// Ids and epochs count up by one, so none that was issued is above this, and later ones do not
// overflow.
constexpr uint64_t kMostClaimed = uint64_t{1} << 62;
constexpr size_t kLongestReason = 64;
constexpr size_t kLongestMessage = 4096;
constexpr size_t kLongestWarning = 1000;
constexpr size_t kMostWarnings = 24;
constexpr size_t kLongestAddress = 300;  // a host name and a port
constexpr size_t kLongestDevice = 200;
constexpr const char* kFinalLossWarning =
    "the final loss is not finite, although the final weights are; look for batches without "
    "targets in the evaluation";

// True if the API server accepts `text` as the reason of a condition.
bool IsReason(const std::string& text) {
  return !text.empty() && text.size() <= kLongestReason &&
         std::ranges::all_of(text, absl::ascii_isalpha);
}

membership::Holds HoldsAfter(topology::v1::Start::From from) {
  switch (from) {
    case topology::v1::Start::FROM_SEED:
      return membership::Holds::kSeed;
    case topology::v1::Start::FROM_CHECKPOINT:
      return membership::Holds::kCheckpoint;
    case topology::v1::Start::FROM_COPY:
      return membership::Holds::kCopy;
    case topology::v1::Start::FROM_HELD:
      return membership::Holds::kState;
    default:
      return membership::Holds::kNothing;
  }
}

HubMessage RefusedMessage(std::string reason) {
  HubMessage message;
  message.mutable_refused()->set_reason(std::move(reason));
  return message;
}

std::string Describe(const topology::v1::Transfer& transfer) {
  const double seconds = transfer.remaining_seconds();
  return fmt::format(
      "{:.0f} of {:.0f} MB, about {} left", static_cast<double>(transfer.bytes_received()) / 1e6,
      static_cast<double>(transfer.bytes()) / 1e6,
      seconds < 120 ? fmt::format("{:.0f} s", seconds) : fmt::format("{:.0f} min", seconds / 60));
}

// The version to use with a worker.
absl::StatusOr<uint32_t> VersionWith(const topology::v1::Register& registration) {
  return api::CommonVersion({.lowest = std::max(1u, registration.lowest_version()),
                             .highest = std::max(1u, registration.highest_version())},
                            api::kTopologyVersions);
}

// Workers of 0.2 can average over a tree, but would not wait for their script's last step.
bool AveragesAtOnce(const topology::v1::Register& registration, const JobConfig& config) {
  return registration.averages_at_once() && (!config.scripted || registration.awaits_script());
}

const std::string& SpecFor(const Registrant& registrant, const JobConfig& config) {
  const std::string& older =
      registrant.knows_deltas ? config.spec_json_for_0_3 : config.spec_json_for_0_2;
  return registrant.plans_exchanges || older.empty() ? config.spec_json : older;
}

absl::Status CheckClaims(const topology::v1::Register& registration) {
  if (auto version = VersionWith(registration); !version.ok()) return version.status();
  if (registration.address().size() > kLongestAddress) {
    return absl::InvalidArgumentError(
        fmt::format("register.address must have at most {} bytes, got {}", kLongestAddress,
                    registration.address().size()));
  }
  const std::pair<const char*, uint64_t> claims[] = {{"member", registration.member()},
                                                     {"view.epoch", registration.view().epoch()}};
  const auto refuse = [](const char* field, uint64_t claimed) {
    return absl::InvalidArgumentError(
        fmt::format("register.{} must be from 0 to {}, got {}", field, kMostClaimed, claimed));
  };
  for (const auto& [field, claimed] : claims) {
    if (claimed > kMostClaimed) return refuse(field, claimed);
  }
  for (const topology::v1::LeaseClaim& claim : registration.leases()) {
    if (claim.lease() > kMostClaimed) return refuse("leases", claim.lease());
  }
  return absl::OkStatus();
}

// Whether `registration` comes from `member`, back on a new stream. `job_uid`: that of this job.
bool MayResume(const Registrant& member, const topology::v1::Register& registration,
               const std::string& job_uid) {
  if (member.awaited && !registration.has_built()) return false;  // a member has built its model
  return member.standing == Standing::kMember && registration.job_uid() == job_uid &&
         registration.pod() == member.rules.pod &&
         (registration.pod_uid() == member.pod_uid || member.awaited) &&
         registration.address() == member.address;
}

}  // namespace

topology::v1::Start::From FromOf(membership::Role role) {
  switch (role) {
    case membership::Role::kSeed:
      return topology::v1::Start::FROM_SEED;
    case membership::Role::kCheckpoint:
      return topology::v1::Start::FROM_CHECKPOINT;
    case membership::Role::kKeep:
      return topology::v1::Start::FROM_HELD;
    case membership::Role::kCopy:
      return topology::v1::Start::FROM_COPY;
    case membership::Role::kUnassigned:
      break;
  }
  return topology::v1::Start::FROM_UNSPECIFIED;
}

Job::Job(const JobConfig& config, const JobRecord& before, uint64_t first_request, Time now)
    : config_(config),
      registrants_{.next_request = first_request},
      graph_(std::make_shared<const graph::Graph>()),
      made_at_(now) {
  TakeOver(before, now);
  UpdateChief();
}

void Job::SetConfig(const JobConfig& config) {
  const bool changed = config.spec_json != config_.spec_json;
  config_ = config;
  if (!changed || stopped_) return;
  for (auto& [id, registrant] : registrants_.by_id) {
    HubMessage message;
    message.mutable_spec_changed()->set_spec_json(SpecFor(registrant, config_));
    Send(registrant, message);
  }
}

absl::StatusOr<MemberId> Job::OnRegister(const topology::v1::Register& registration,
                                         std::shared_ptr<Sink> sink, Time now) {
  if (absl::Status status = CheckClaims(registration); !status.ok()) {
    sink->Send(RefusedMessage(std::string(status.message())));
    return status;
  }
  if (registration.job_uid() == config_.uid) {
    next_member_ = std::max(next_member_, registration.member() + 1);
    epoch_ = std::max(epoch_, registration.view().epoch());
    record_is_old_ |= registration.view().epoch() > epoch_before_ && taken_over_at_;
  }
  ending_.OnRegister(registration);
  if (IsNewerThanRecord(registration, now)) AddMissing(registration, now);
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
  const MemberId id = next_member_++;
  Registrant& registrant = registrants_.by_id[id];
  registrant.id = id;
  registrant.pod_uid = registration.pod_uid();
  registrant.address = registration.address();
  registrant.sink = std::move(sink);
  registrant.averages_at_once = AveragesAtOnce(registration, config_);
  registrant.rules.pod = registration.pod();
  registrant.rules.last_report = now;
  if (registration.holds_state() && registration.job_uid() == config_.uid) {
    registrant.rules.holds = membership::Holds::kState;
  }
  if (stopped_) {
    HubMessage message;
    message.mutable_stop()->set_reason("the job is over");
    Send(registrant, message);
    return id;
  }
  SendAssign(registrant, registration);
  return id;
}

void Job::SendAssign(Registrant& registrant, const topology::v1::Register& registration) {
  HubMessage message;
  topology::v1::Assign& assign = *message.mutable_assign();
  assign.set_member(registrant.id);
  assign.set_job_uid(config_.uid);
  registrant.knows_deltas = registration.knows_deltas();
  registrant.plans_exchanges = registration.plans_exchanges();
  registrant.reads_frozen_files = registration.reads_frozen_files();
  registrant.copies_final_state = registration.copies_final_state();
  registrant.rules.lacks_checkpoints = registration.lacks_checkpoints();
  assign.set_spec_json(SpecFor(registrant, config_));
  assign.set_version(*VersionWith(registration));
  assign.set_replicas(static_cast<uint32_t>(config_.replicas));
  Send(registrant, message);
}

absl::Status Job::Resume(Registrant& member, const topology::v1::Register& registration, Time now) {
  const bool awaited = std::exchange(member.awaited, false);
  if (awaited) {
    --awaited_;
    member.pod_uid = registration.pod_uid();
    LogInfo("member {} of pod {} has reconnected", member.id, member.rules.pod);
    if (absl::Status status = TakeBuilt(member, registration.built()); !status.ok()) return status;
    if (dispatcher_) dispatcher_->Adopt(member.id, registration);
    chief_.Inherit(registration.chief());
  }
  member.averages_at_once = AveragesAtOnce(registration, config_);
  member.has_heard = false;
  member.rules.broken_since.reset();
  member.rules.last_report = now;
  SendAssign(member, registration);
  SendView(member);
  if (dispatcher_) dispatcher_->OnResume(member.id, registration, now);
  SendPending(member);
  return absl::OkStatus();
}

// Requests may have been lost with the old stream, so they are sent again. The worker recognises
// the ids of those that it has done.
void Job::SendPending(Registrant& member) {
  if (stopped_) {  // while it was disconnected
    HubMessage message;
    message.mutable_stop()->set_reason("the job is over");
    return Send(member, message);
  }
  if (ending_.state().finish_since) Send(member, tree_.FinishMessage(member.id));
  ending_.SendPending(member.id);
  if (IsAsked(evaluation_.request, member.id)) Send(member, evaluate_);
  saving_.SendPending(member.id);
}

bool Job::OnBroken(MemberId id, const Sink* sink, Time now) {
  Registrant* registrant = registrants_.Find(id);
  if (registrant == nullptr || registrant->sink.get() != sink) return false;
  registrant->sink.reset();
  registrant->rules.broken_since = now;
  if (dispatcher_) dispatcher_->RemoveMember(id);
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
      if (absl::Status status = TakeBuilt(*registrant, message.built()); !status.ok())
        return status;
      return true;
    case WorkerMessage::kUnfit:
      return OnUnfit(*registrant, message.unfit());
    case WorkerMessage::kReady:
      return OnReady(*registrant, message.ready(), now);
    case WorkerMessage::kUnreadable:
      if (!saving_.OnUnreadable(*registrant, message.unreadable())) return false;
      saving_.GiveUpUnreadable(unfit_);
      return true;
    case WorkerMessage::kReport:
      return OnReport(*registrant, message.report(), now);
    case WorkerMessage::kLeaseReturn:
      if (dispatcher_) dispatcher_->OnReturn(id, message.lease_return(), now);
      return ProgressChanged();
    case WorkerMessage::kEvaluated:
      return OnEvaluated(*registrant, message.evaluated(), now);
    case WorkerMessage::kCheckpointWritten: {
      const auto path = saving_.OnWritten(id, message.checkpoint_written(), now);
      if (path)
        ending_.OnCheckpoint(*registrant, *path, message.checkpoint_written().offered(), now);
      return path.has_value();
    }
    case WorkerMessage::kFinalized:
      if (!ending_.OnFinalized(*registrant, message.finalized(), now)) return false;
      if (!std::isfinite(message.finalized().result().loss())) {
        warnings_["FinalLossNotFinite"] = {registrant->id, kFinalLossWarning};
      }
      return true;
    case WorkerMessage::kSliceEvaluated:
      return ending_.OnSliceEvaluated(*registrant, message.slice_evaluated(), now);
    case WorkerMessage::kLeave:
      registrant->rules.leaving = std::string(Beginning(message.leave().reason(), kLongestMessage));
      ending_.OnLeave(*registrant, message.leave().script_left());
      return true;
    case WorkerMessage::KIND_NOT_SET:
      return false;  // from a newer worker, of an unknown kind
    case WorkerMessage::kRegister:
    case WorkerMessage::kRenew:  // answered by the gRPC service
      break;
  }
  return absl::InvalidArgumentError("the coordinator does not expect this message");
}

std::string Job::WhyUnlike(const topology::v1::Built& built) const {
  if (config_.scripted && !built.has_script()) {
    return "this worker trains a built-in model, but the job runs a script";
  }
  if (!config_.scripted && built.has_script()) {
    return "this worker runs a script, but the job's spec.training names a built-in model";
  }
  if (layout_hash_ && built.layout_hash() != *layout_hash_) {
    if (built.parameters() == parameters_) {
      return "the model's tensors differ from the job's in names or shapes";
    }
    return fmt::format("the model has {} parameters, the job's has {}", built.parameters(),
                       parameters_);
  }
  return coordinator::WhyUnlike(built, dispatcher_ ? &dispatcher_->ledger().options() : nullptr);
}

absl::Status Job::TakeBuilt(Registrant& registrant, const topology::v1::Built& built) {
  if (const std::string refusal = WhyUnlike(built); !refusal.empty()) {
    LogWarn("member {} of pod {} is refused: {}", registrant.id, registrant.rules.pod, refusal);
    Send(registrant, RefusedMessage(refusal));
    return absl::FailedPreconditionError(refusal);
  }
  registrant.device = Beginning(built.device(), kLongestDevice);
  aggregator_.SetDevice(registrant.id, registrant.device);  // for one that was taken over
  if (!dispatcher_) {
    layout_hash_ = built.layout_hash();
    parameters_ = built.parameters();
    const progress::LedgerOptions plan =
        PlanOf(config_, built, progress_before_ ? progress_before_->batching : api::Batching());
    if (plan.batch_size > 0) StartDispatcher(plan);
  }
  if (dispatcher_) {
    dispatcher_->SetStep(registrant.id, built.script().step_samples());
    registrant.batches_before =
        PlanOf(config_, built, dispatcher_->ledger().options().batching()).batches_before;
  }
  saving_.Note(built.checkpoint());
  registrant.built = true;
  return absl::OkStatus();
}

void Job::StartDispatcher(const progress::LedgerOptions& plan) {
  dispatcher_ = std::make_unique<LeaseDispatcher>(
      plan,
      [this](MemberId member, const HubMessage& message) { registrants_.Send(member, message); });
  TakeOverProgress();
  if (config_.has_centre) dispatcher_->SetCentre(graph::CentreOf(*graph_), Time{});
  // The dispatcher has no members yet, so this grants nothing.
  dispatcher_->SetGranting(granting_, Time{});
}

absl::StatusOr<bool> Job::OnUnfit(Registrant& registrant, const topology::v1::Unfit& unfit) {
  if (!IsReason(unfit.reason())) {
    return absl::InvalidArgumentError("unfit.reason must contain only letters");
  }
  if (members_ > 0) {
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

absl::StatusOr<bool> Job::OnReady(Registrant& registrant, const topology::v1::Ready& ready,
                                  Time now) {
  if (!registrant.built || registrant.rules.assigned == membership::Role::kUnassigned) {
    return absl::InvalidArgumentError("the worker reported ready before it was told how to start");
  }
  // An answer to an earlier Start; the one to the current Start is still to come.
  if (registrant.standing != Standing::kWaiting ||
      ready.from() != FromOf(registrant.rules.assigned)) {
    return false;
  }
  registrant.rules.holds = HoldsAfter(ready.from());
  registrant.rules.held_checkpoint = registrant.rules.assigned_checkpoint;
  registrant.rules.ready_since = now;
  registrant.copy_seconds = ready.copy_seconds();
  return true;
}

bool Job::OnReport(Registrant& registrant, const topology::v1::Report& report, Time now) {
  bool changed = false;
  for (const topology::v1::Warning& warning : report.warnings())
    changed |= NoteWarning(registrant.id, warning);
  if (registrant.standing == Standing::kWaiting) {
    const std::string transfer = report.has_transfer() ? Describe(report.transfer()) : "";
    return std::exchange(registrant.transfer, transfer) != transfer || changed;
  }
  aggregator_.Report(registrant.id, report);
  if (dispatcher_) dispatcher_->OnReport(registrant.id, report, now);
  registrant.last_report = report.number();
  changed |= ProgressChanged();
  if (registrant.standing == Standing::kMember) {
    changed |= update_monitor_.OnReport(registrant.id, registrant.rules.pod, report,
                                        config_.failure_policy.reject_large_updates, now);
  }
  changed |= NoteActivity(registrant, report, now);
  if (ending_.state().finish_since && registrant.standing == Standing::kMember) {
    const bool equal = report.equal_members() == 0 || report.equal_members() >= members_;
    changed |= report.settled() && equal && !registrant.settled;
    registrant.settled = report.settled() && equal;
    registrant.settled_by_tree = report.equal_members() > 0;
    ending_.NoteReceived(registrant.id, report.bytes_received(), parameters_, now);
  }
  return changed;
}

// Each reason is taken from one member only: others would repeat it in other words each second.
bool Job::NoteWarning(MemberId id, const topology::v1::Warning& warning) {
  if (!IsReason(warning.reason())) return false;
  const auto known = warnings_.find(warning.reason());
  const bool fresh = known == warnings_.end();
  if (fresh ? warnings_.size() >= kMostWarnings : known->second.member != id) return false;
  std::string message(Beginning(warning.message(), kLongestWarning));
  if (!fresh && known->second.message == message) return false;
  warnings_[warning.reason()] = {id, std::move(message)};
  return true;
}

bool Job::ProgressChanged() {
  if (!dispatcher_) return false;
  const bool used_up = dispatcher_->ledger().Finished();
  const int64_t done = dispatcher_->ledger().data_epochs_done();
  const bool all_recalled = leases_recalled_since_ && dispatcher_->ledger().leases_out() == 0;
  const bool changed = used_up != notified_used_up_ || done != notified_data_epochs_ ||
                       all_recalled != notified_all_recalled_;
  notified_used_up_ = used_up;
  notified_data_epochs_ = done;
  notified_all_recalled_ = all_recalled;
  return changed;
}

bool Job::OnEvaluated(const Registrant& registrant, const topology::v1::Evaluated& evaluated,
                      Time now) {
  if (!IsAsked(evaluation_.request, registrant.id) || evaluate_.evaluate().id() != evaluated.id()) {
    return false;
  }
  const Pending asked = *std::exchange(evaluation_.request, std::nullopt);
  evaluation_.ended_at = now;
  if (!evaluated.error().empty()) {
    LogError("member {} could not evaluate: {}", registrant.id, evaluated.error());
    return true;
  }
  evaluation_.took = now - asked.since;
  evaluations_.push_back({.member = registrant.id,
                          .data_epochs = evaluate_at_,
                          .loss = evaluated.loss(),
                          .accuracy = evaluated.accuracy(),
                          .samples = evaluated.samples(),
                          .at = now});
  if (evaluations_.size() > JobStats::kMaxEvaluations) evaluations_.pop_front();
  return true;
}

void Job::Tick(Time now) {
  AwaitMembers(now);
  if (members_ > 0) had_members_at_ = now;
  if (dispatcher_) dispatcher_->Tick(now);
  if (!rates_noted_ || now - *rates_noted_ >= kRateInterval) {
    rates_noted_ = now;
    if (dispatcher_) samples_rate_.Note(now, dispatcher_->ledger().samples_done());
    if (JustTakenOver(now)) exchanges_rate_.Clear();  // members report their totals
    exchanges_rate_.Note(
        now, config_.averages_at_once ? aggregator_.averages() : aggregator_.exchanges_completed());
    if (dispatcher_) {
      loss_monitor_.Note(aggregator_.Loss(), config_.guessing_loss,
                         dispatcher_->ledger().samples_done());
    }
  }
  if (UpdateChief() || !progress_told_ || now - *progress_told_ >= kProgressInterval) {
    BroadcastProgress(now);
  }
}

void Job::Forgive(Duration pause) {
  for (auto& [id, registrant] : registrants_.by_id) {
    registrant.rules.last_report += pause;
    registrant.stalls.Forgive(pause);
    if (registrant.rules.broken_since) *registrant.rules.broken_since += pause;
  }
  Postpone(evaluation_.request, pause);
  saving_.Forgive(pause);
  ending_.Forgive(pause);
  if (taken_over_at_) *taken_over_at_ += pause;
  if (had_members_at_) *had_members_at_ += pause;
  if (dispatcher_) dispatcher_->Forgive(pause);
}

}  // namespace grapevine::coordinator
