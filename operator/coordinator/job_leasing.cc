#include "operator/coordinator/job_leasing.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "base/text.h"
#include "fmt/format.h"
#include "operator/coordinator/plan.h"
#include "operator/graph/star.h"

namespace grapevine::coordinator {
namespace {

constexpr size_t kLongestInputs = 64;

}  // namespace

topology::v1::JobProgress Leasing::Progress() const {
  return dispatcher_ ? dispatcher_->Progress() : topology::v1::JobProgress();
}

std::string Leasing::WhyUnlike(const topology::v1::Built& built) const {
  if (config_.scripted && !built.has_script()) {
    return "this worker trains a built-in model, but the job runs a script";
  }
  if (!config_.scripted && built.has_script()) {
    return "this worker runs a script, but the job's spec.training names a built-in model";
  }
  if (const int64_t own = std::max<int64_t>(built.script().world_size(), 1);
      own != config_.world_size) {
    return fmt::format("its world size is {}, the job's is {}", own, config_.world_size);
  }
  if (layout_hash_ && built.layout_hash() != *layout_hash_) {
    if (built.parameters() == parameters_) {
      return "the model's tensors differ from the job's in names or shapes";
    }
    return fmt::format("the model has {} parameters, the job's has {}", built.parameters(),
                       parameters_);
  }
  const bool is_planned = dispatcher_ && (!config_.scripted || HasWorkers());
  return coordinator::WhyUnlike(built, is_planned ? &dispatcher_->ledger().options() : nullptr);
}

// It does not go by the reason of the refusal: other data may also give a model another size.
void Leasing::OnRefused(const Registrant& registrant, const topology::v1::Built& built) {
  if (unfit_ || !dispatcher_ || built.has_script() != config_.scripted) return;
  const progress::LedgerOptions& plan = dispatcher_->ledger().options();
  const auto other = std::ranges::find_if(registrants_.by_id, [&](const auto& each) {
    const Registrant& worker = each.second;
    return worker.id != registrant.id && worker.built && !worker.rules.leaving &&
           worker.standing != Standing::kDeparted;
  });
  if (other == registrants_.by_id.end() || !HasOtherData(built, plan)) return;
  unfit_ = {registrant.rules.pod, "DifferentData",
            fmt::format("its training set has {} samples, but that of pod {} has {}. All workers "
                        "need the same data, and it must be complete before they read it. The job "
                        "has used {} samples, so its checkpoints are valid only if that is right",
                        built.samples(), other->second.rules.pod, plan.samples_per_epoch,
                        plan.samples_per_epoch)};
  SetGranting(false, Time{});
}

bool Leasing::HasWorkers() const {
  return registrants_.members > 0 || std::ranges::any_of(registrants_.by_id, [](const auto& each) {
           return each.second.built;
         });
}

bool Leasing::OnBuilt(Registrant& registrant, const topology::v1::Built& built) {
  bool restored = false;
  if (dispatcher_ && !coordinator::WhyUnlike(built, &dispatcher_->ledger().options()).empty()) {
    progress_before_ = dispatcher_->ledger().Snapshot();
    dispatcher_.reset();
  }
  if (!dispatcher_) {
    layout_hash_ = built.layout_hash();
    parameters_ = built.parameters();
    const progress::LedgerOptions plan =
        PlanOf(config_, built, progress_before_ ? progress_before_->batching : api::Batching());
    if (plan.batch_size <= 0) return false;
    dispatcher_.emplace(plan, [this](MemberId member, const HubMessage& message) {
      registrants_.Send(member, message);
    });
    UpdateWorld();
    restored = RestoreRecord();
    // The dispatcher has no members yet, so these two send nothing.
    UpdateCentre(Time{});
    dispatcher_->SetGranting(granting_, Time{});
  }
  dispatcher_->SetStep(registrant.id, built.script().step_samples());
  registrant.batches_before =
      PlanOf(config_, built, dispatcher_->ledger().options().batching()).batches_before;
  return restored;
}

bool Leasing::RestoreRecord() {
  const auto before = std::exchange(progress_before_, std::nullopt);
  if (!before) return false;
  if (const absl::Status status = dispatcher_->Restore(*before); !status.ok()) {
    LogError("the recorded progress cannot be used: {}", status.ToString());
    return false;
  }
  samples_before_ = dispatcher_->ledger().samples_done();
  used_up_recorded_ = dispatcher_->ledger().Finished();
  return true;
}

// Finds it by path: a newer checkpoint may have been reported since the decision.
absl::Status Leasing::RestoreCheckpoint(const std::string& path,
                                        const std::vector<topology::v1::Checkpoint>& checkpoints) {
  const auto loaded = std::ranges::find(checkpoints, path, &topology::v1::Checkpoint::path);
  if (loaded == checkpoints.end()) return absl::NotFoundError("no worker has reported it recently");
  return dispatcher_->Restore(FromProto(loaded->progress()));
}

// Training from zero with its weights would write checkpoints that look older than it is.
void Leasing::Refuse(const Registrant* loader, const std::string& checkpoint,
                     const absl::Status& why) {
  if (unfit_) return;
  unfit_ = {
      loader != nullptr ? loader->rules.pod : "", "InvalidCheckpoint",
      fmt::format("the job cannot continue from {}: {}", checkpoint, std::string(why.message()))};
  SetGranting(false, Time{});
}

void Leasing::SetBack(const Directives& directives,
                      const std::vector<topology::v1::Checkpoint>& checkpoints, bool first_roster) {
  used_up_recorded_ = false;
  recorded_.reset();
  const std::optional<MemberId> id = directives.FirstMember();
  const Registrant* const first = id ? registrants_.Find(*id) : nullptr;
  if (directives.start == membership::Start::kCheckpoint) {
    const absl::Status status = RestoreCheckpoint(directives.start_checkpoint, checkpoints);
    if (!status.ok()) Refuse(first, directives.start_checkpoint, status);
  } else {
    // The roster has this member's weights, which its script may have loaded from its own file.
    dispatcher_->Reset(first != nullptr ? first->batches_before : 0);
  }
  if (first_roster) samples_before_ = dispatcher_->ledger().samples_done();
}

void Leasing::AddMember(MemberId member, Time now) {
  if (dispatcher_) dispatcher_->AddMember(member, now);
}

void Leasing::RemoveMember(MemberId member) {
  if (dispatcher_) dispatcher_->RemoveMember(member);
}

void Leasing::Release(MemberId member, Time now) {
  if (dispatcher_) dispatcher_->Release(member, now);
}

void Leasing::OnResume(MemberId member, const topology::v1::Register& registration, bool adopt,
                       Time now) {
  if (!dispatcher_) return;
  if (adopt) dispatcher_->Adopt(member, registration);
  dispatcher_->OnResume(member, registration, now);
}

void Leasing::UpdateCentre(Time now) {
  if (!dispatcher_ || !config_.has_centre) return;
  dispatcher_->SetCentre(graph::CentreOf(views_.graph()), now);
}

void Leasing::SetGranting(bool granting, Time now) {
  granting_ = granting && !unfit_;
  if (granting) recalled_since_.reset();
  if (dispatcher_) dispatcher_->SetGranting(granting_, now);
}

bool Leasing::RecallAll(Time now) {
  const bool first = !recalled_since_;
  if (first) recalled_since_ = now;
  if (dispatcher_) dispatcher_->RecallAll(now);
  return first;
}

void Leasing::UpdateWorld() {
  dispatcher_->SetWorld({.size = config_.world_size,
                         .first_members = std::min(config_.world_size, config_.replicas),
                         .always_even = config_.even_shares});
}

void Leasing::Tick(Time now) {
  if (!dispatcher_) return;
  UpdateWorld();
  dispatcher_->Tick(now);
}

void Leasing::Forgive(Duration pause) {
  if (dispatcher_) dispatcher_->Forgive(pause);
}

bool Leasing::OnReport(Registrant& registrant, const topology::v1::Report& report, Time now) {
  registrant.last_report = report.number();
  if (!dispatcher_) return false;
  dispatcher_->OnReport(registrant.id, report, now);
  const bool refused = RefuseSameData(registrant, report.inputs());
  return MilestonesChanged() || refused;
}

bool Leasing::RefuseSameData(Registrant& member, const std::string& inputs) {
  if (inputs.empty() || !member.inputs.empty() || unfit_) return false;
  member.inputs = Beginning(inputs, kLongestInputs);
  const auto same = std::ranges::find_if(registrants_.by_id, [&](const auto& other) {
    return other.first != member.id && other.second.inputs == member.inputs;
  });
  if (same == registrants_.by_id.end()) return false;
  unfit_ = {member.rules.pod, "SameData",
            fmt::format("its first steps have the same inputs as those of pod {}, so all workers "
                        "would train on the same data. RANK, WORLD_SIZE and a DistributedSampler "
                        "cover only one worker; pass the batches to grapevine.share()",
                        same->second.rules.pod)};
  SetGranting(false, Time{});
  return true;
}

bool Leasing::OnReturn(MemberId member, const topology::v1::LeaseReturn& answer, Time now) {
  if (!dispatcher_) return false;
  dispatcher_->OnReturn(member, answer, now);
  return MilestonesChanged();
}

bool Leasing::MilestonesChanged() {
  const progress::Ledger& counts = dispatcher_->ledger();
  const Milestones current{.used_up = counts.Finished(),
                           .data_epochs = counts.data_epochs_done(),
                           .all_recalled = recalled_since_ && counts.leases_out() == 0};
  return std::exchange(notified_, current) != current;
}

std::optional<progress::Progress> Leasing::Record() {
  recorded_ =
      Recorded{.used_up = dispatcher_ && dispatcher_->ledger().Finished(), .last_reports = {}};
  for (const auto& [id, registrant] : registrants_.by_id) {
    recorded_->last_reports[id] = registrant.last_report;
  }
  return dispatcher_ ? dispatcher_->ledger().Snapshot() : progress_before_;
}

bool Leasing::NoteRecorded() {
  const auto recorded = std::exchange(recorded_, std::nullopt);
  if (!recorded) return false;
  for (const auto& [id, report] : recorded->last_reports) {
    if (Registrant* registrant = registrants_.Find(id)) registrant->recorded_report = report;
  }
  return recorded->used_up && !std::exchange(used_up_recorded_, true);
}

void Leasing::Fill(Snapshot& snapshot) const {
  if (!snapshot.unfit) snapshot.unfit = unfit_;
  snapshot.used_up_recorded = used_up_recorded_;
  snapshot.leases_recalled_since = recalled_since_;
  if (!dispatcher_) return;
  const progress::Ledger& counts = dispatcher_->ledger();
  snapshot.samples = counts.samples_done();
  snapshot.samples_total = counts.samples_total();
  snapshot.data_epochs_done = counts.data_epochs_done();
  snapshot.samples_used_up = counts.Finished();
  snapshot.fraction = counts.percent() / 100;
  snapshot.data_epochs = counts.ScheduleFraction();
  snapshot.leases_out = counts.leases_out() > 0;
}

void Leasing::Fill(JobStats& stats) const {
  stats.total_data_epochs = config_.data_epochs;
  if (!dispatcher_) return;
  const progress::Ledger& counts = dispatcher_->ledger();
  stats.samples = counts.samples_done();
  stats.samples_before = samples_before_;
  stats.samples_total = counts.samples_total();
  stats.data_epochs = counts.ScheduleFraction();
  stats.total_data_epochs = counts.options().data_epochs;
  stats.fraction = counts.percent() / 100;
}

void Leasing::Fill(topology::v1::Progress& progress) const {
  if (!dispatcher_) return;
  progress.set_data_epochs(dispatcher_->ledger().ScheduleFraction());
  if (const auto epochs = dispatcher_->stopped_at()) progress.set_stopped_at(*epochs);
}

}  // namespace grapevine::coordinator
