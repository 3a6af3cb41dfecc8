#include "worker/assembly/worker.h"

#include <algorithm>
#include <optional>
#include <thread>
#include <utility>
#include <vector>

#include "base/text.h"
#include "base/volume_read.h"
#include "fmt/format.h"
#include "worker/assembly/job_state.h"
#include "worker/assembly/spec_options.h"

namespace grapevine::worker {

namespace proto = topology::v1;

namespace {

constexpr char kOnlyBuiltIn[] = "the coordinator can evaluate only built-in models";

}  // namespace

Worker::Worker(WorkerOptions options, transport::Transport& transport, const Clock& clock)
    : options_(std::move(options)), transport_(transport), clock_(clock) {
  if (options_.script != nullptr) introduction_.emplace(*options_.script);
}

void Worker::SetJob(std::shared_ptr<JobParts> job) {
  std::shared_ptr<JobParts> old;
  {
    MutexLock lock(mutex_);
    old = std::exchange(current_, job);
  }
  job_ = std::move(job);
}

std::shared_ptr<JobParts> Worker::CurrentJob() const {
  MutexLock lock(mutex_);
  return current_;
}

PartCounts Worker::CountsOf(const JobParts& job) const {
  return {job.trainer->counts(), job.driver->counts(), transport_.traffic()};
}

JobPartsOptions Worker::PartsOptions() {
  return {.threads = options_.threads,
          .gpu = options_.gpu,
          .dataset = options_.dataset,
          .transport = &transport_,
          .clock = &clock_,
          .profile = options_.profile,
          .link = options_.script,
          .script = nullptr,
          .on_report_due =
              [this] { client_->Post([](control::Session& session) { session.OnNews(); }); },
          .on_failure =
              [this](const absl::Status& status) {
                LogError("training failed: {}", std::string(status.message()));
                failed_ = true;
                client_->Post([this, status](control::Session& session) {
                  session.Leave(std::string(status.message()));
                  Stop(std::string(status.message()), /*refused=*/true);
                });
              }};
}

void Worker::Build(const proto::Assign& assign) {
  if (job_) {
    // Stopped now, although others may still hold the job: the next driver needs the transport.
    job_->driver->Stop(clock_.Now());
    job_->trainer->Stop();
    if (introduction_) {
      return Stop("the job was replaced by a new one of the same name", /*refused=*/false);
    }
  }
  SetJob(nullptr);
  if (!introduction_) return BuildParts(assign, nullptr);
  // BuildParts reports a spec that is not valid.
  const auto spec = ParseSpec(assign.spec_json()).value_or(api::TrainingJobSpec());
  nlohmann::json settings = ScriptSettingsOf(spec);
  settings["unfrozen"] = assign.unfrozen();
  options_.script->Send({{"kind", "assigned"},
                         {"member", assign.member()},
                         {"job", assign.job_uid()},
                         {"replicas", assign.replicas()},
                         {"settings", settings}});
  introduction_->Await([this, assign](auto script) { BuildParts(assign, std::move(script)); });
}

void Worker::ReportUnfit(const std::string& job_uid, const Unfit& unfit) {
  LogError("{}: {}", unfit.reason, unfit.message);
  client_->Post([this, job_uid, unfit](control::Session& session) {
    // The coordinator might fail the job, though other machines have what this one lacks.
    if (options_.joined) return Stop(unfit.message, /*refused=*/true);
    session.OnUnfit(job_uid, unfit.reason, unfit.message);
  });
}

// From any thread. `script`: null where there is none.
void Worker::BuildParts(const proto::Assign& assign,
                        absl::StatusOr<std::shared_ptr<const script::ScriptModel>> script) {
  tasks_.Post([this, assign, script = std::move(script)] {
    if (!script.ok()) {
      return ReportUnfit(assign.job_uid(),
                         {"InvalidModel", std::string(script.status().message())});
    }
    auto job = std::make_shared<JobParts>();
    // An error of the volume matters only if this worker cannot copy from another: see Begin.
    absl::StatusOr<checkpoint::Found> found;
    JobPartsOptions options = PartsOptions();
    options.script = *script;
    std::optional<Unfit> unfit = MakeJobParts(assign, options, *job);
    if (!unfit) unfit = FindCheckpoint(*job, unreadable_, found);
    if (unfit) return ReportUnfit(assign.job_uid(), *unfit);
    LogInfo("training on {}", job->device.empty() ? "the CPU" : job->device);
    proto::Built built;
    built.set_layout_hash(job->model_hash());
    built.set_samples(job->samples);
    built.set_parameters(static_cast<int64_t>(job->layout.size));
    built.set_device(job->device);
    if (job->script) {
      built.mutable_script()->set_batch_size(job->script->batch_size);
      built.mutable_script()->set_step_samples(job->script->step_samples());
      built.mutable_script()->set_accumulated(job->script->accumulated);
      built.mutable_script()->set_data_epochs(job->script->epochs);
      built.mutable_script()->set_batches(job->script->batches);
      built.mutable_script()->set_batches_before(job->script->batches_before);
      built.mutable_script()->set_by_data_epoch(job->script->by_epoch);
      built.mutable_script()->set_world_size(job->script->world_size);
      built.mutable_script()->set_unfrozen(assign.unfrozen());
    }
    if (found.ok()) *built.mutable_checkpoint() = Describe(*found);
    client_->Post([this, job, built](control::Session& session) { OnBuilt(job, built, session); });
  });
}

void Worker::OnBuilt(const std::shared_ptr<JobParts>& job, const proto::Built& built,
                     control::Session& session) {
  if (!session.Awaits(job->uid)) return;
  job->driver->SetStarved(true);  // until the first lease
  job->driver->Start();
  job->trainer->Start();
  if (job->script_trainer != nullptr && job->script_trainer->activity().memory()) {
    options_.script->Send({{"kind", "activity"}}, job->script_trainer->activity().memory());
  }
  SetJob(job);
  session.OnBuilt(job->uid, built);
}

void Worker::SetCertificate(const topology::v1::Certificate& certificate) {
  if (options_.credentials == nullptr) return;
  const absl::Status status = options_.credentials->Take(certificate);
  if (!status.ok()) LogError("cannot use the new certificate: {}", std::string(status.message()));
}

void Worker::BecomeMember(uint64_t member) {
  options_.log.member = std::to_string(member);
  ChangeLog(options_.log).IgnoreError();
  job_->leases->Clear();
  job_->member = member;
  baseline_.Clear();
  worker::FillReport(CountsOf(*job_), /*baseline=*/{}, baseline_);
  job_->driver->SetIdentity(
      {.job_uid = job_->uid, .member = member, .layout_hash = job_->layout.hash});
  slices_ =
      std::make_shared<SliceEvaluator>(member, job_, [this](const SliceEvaluator::Work& work) {
        client_->Post([work](control::Session& session) { work(session); });
      });
  LogInfo("registered with address {}", transport_.address());
}

void Worker::Begin(const proto::Start& start) {
  job_->trainer->Pause();
  if (start.from() != proto::Start::FROM_HELD) admitted_ = false;
  if (const proto::Batching& batching = start.batching();
      job_->script_trainer != nullptr && batching.batch_size() > 0) {
    job_->script_trainer->SetBatching(BatchingOf(batching));
  }
  // The control thread must go on reporting, however long the volume takes.
  switch (start.from()) {
    case proto::Start::FROM_COPY:
      return BeginCopy(start);
    case proto::Start::FROM_SEED:
      return tasks_.Post([this, job = job_, start] { BeginFromSeed(job, start); });
    case proto::Start::FROM_CHECKPOINT:
      return tasks_.Post(
          [this, job = job_, start] { BeginFromCheckpoint(job, start.checkpoint_path()); });
    case proto::Start::FROM_HELD:
      return ReportStarted("memory", absl::OkStatus());
    default:
      return ReportStarted("nowhere", absl::InvalidArgumentError("the coordinator named no start"));
  }
}

// A task.
void Worker::BeginFromSeed(const std::shared_ptr<JobParts>& job, const proto::Start& start) {
  if (!options_.lacks_checkpoints) {
    // The coordinator knows only the checkpoints that workers have reported.
    const absl::Status status = checkpoint::CheckNoneExists(job->checkpoints.path, job->uid);
    if (IsReadDenied(status) && start.never_trained()) {
      job->write_only = true;
    } else if (!status.ok()) {
      return FailToStart("the job may have a checkpoint, so it does not start from the seed",
                         status);
    }
  }
  const bool has_file = !start.checkpoint_path().empty();
  LoadSeed(start.checkpoint_path(), *job, [this, job, has_file](const absl::Status& status) {
    if (absl::IsCancelled(status)) return;  // the script has ended, with its own error
    if (absl::IsUnavailable(status)) return FailToStart("--from", status);
    if (!status.ok()) {
      return ReportUnfit(
          job->uid, {"InvalidCheckpoint",
                     "--from: not a checkpoint of this model: " + std::string(status.message())});
    }
    job->trainer->TakeWeights();
    ReportStarted(has_file ? "another job's checkpoint" : "the seed", status);
  });
}

// A task.
void Worker::BeginFromCheckpoint(const std::shared_ptr<JobParts>& job, const std::string& path) {
  LoadCheckpoint(path, *job, [this, job, path](const absl::Status& status) {
    if (!status.ok()) {
      return tasks_.Post([this, job, path, status] { ReportUnreadable(job, path, status); });
    }
    job->trainer->TakeWeights();
    ReportStarted("a checkpoint", status);
  });
}

// From any thread.
void Worker::ReportStarted(const char* from, const absl::Status& status) {
  LogInfo("taking the weights from {}: {}", from,
          status.ok() ? "done" : std::string(status.message()));
  client_->Post([status](control::Session& session) { session.OnStarted(status, 0); });
}

// A task.
void Worker::ReportUnreadable(const std::shared_ptr<JobParts>& job, const std::string& path,
                              const absl::Status& why) {
  if (absl::IsUnavailable(why)) return FailToStart("cannot load a checkpoint", why);
  unreadable_.insert(path);
  absl::StatusOr<checkpoint::Found> found;
  const bool fits = !FindCheckpoint(*job, unreadable_, found) && found.ok();
  if (absl::IsUnavailable(found.status())) {
    return FailToStart("cannot search for a checkpoint", found.status());
  }
  // Without a path, the coordinator knows that there is a checkpoint, but nobody has found it.
  client_->Post([why = path.empty() && !found.ok() ? found.status() : why,
                 instead = fits ? Describe(*found) : proto::Checkpoint()](
                    control::Session& session) { session.OnUnreadable(why, instead); });
}

void Worker::FailToStart(const char* what, const absl::Status& why) {
  const std::string message = fmt::format("{}: {}", what, std::string(why.message()));
  LogError("{}", message);
  client_->Post([this, message](control::Session& session) {
    session.Leave(message);
    Stop(message, /*refused=*/true);
  });
}

void Worker::BeginCopy(const proto::Start& start) {
  std::vector<gossip::Neighbour> donors;
  for (const proto::Peer& donor : start.donors()) {
    donors.push_back({donor.member(), donor.address()});
  }
  const Time begun = clock_.Now();
  job_->driver->CopyState(
      donors, *job_->store, [this, begun, job = job_](const absl::Status& status) {
        if (status.ok()) job->trainer->TakeWeights();
        job->failed_transfers = status.ok() ? 0 : job->failed_transfers + 1;
        const Time ended = clock_.Now();
        if (options_.profile != nullptr) options_.profile->OnCopy(begun, ended, status.ok());
        const double seconds = ToSeconds(ended - begun);
        LogInfo("state transfer: {} after {:.3f} s",
                status.ok() ? "done" : std::string(status.message()), seconds);
        client_->Post(
            [status, seconds](control::Session& session) { session.OnStarted(status, seconds); });
      });
}

void Worker::SetSpec(const std::string& spec_json) {
  const auto spec = ParseSpec(spec_json);
  if (!spec.ok()) {
    LogError("ignoring the job's new spec: {}", std::string(spec.status().message()));
    return;
  }
  LogInfo("the job's spec changed: {} per {}, encoding {}, keeping {}",
          Counted(spec->exchange.per_step.value_or(1), "exchange"),
          Counted(spec->exchange.every_steps.value_or(1), "step"),
          spec->exchange.encoding ? api::ToString(*spec->exchange.encoding) : "Auto",
          Counted(spec->checkpoint.keep, "checkpoint"));
  job_->driver->SetPolicy(ExchangePolicyOf(*spec));
  if (job_->script_trainer != nullptr)
    job_->script_trainer->exchange().SetOverrides(ScriptOverridesOf(*spec));
  tasks_.Post([job = job_, checkpoints = spec->checkpoint] { job->checkpoints = checkpoints; });
}

void Worker::SetView(const gossip::View& view) {
  LogInfo("graph version {}: {} with {}", view.epoch,
          view.side == api::Side::kActive ? "active" : "passive",
          Counted(static_cast<int64_t>(view.neighbours.size()), "neighbour"));
  job_->driver->SetView(view);
}

void Worker::SetProgress(const proto::Progress& progress) {
  if (job_->script_trainer != nullptr) {  // first, since data_epochs then includes untrained ones
    job_->script_trainer->SetStoppedAt(
        progress.has_stopped_at() ? std::optional(progress.stopped_at()) : std::nullopt);
  }
  job_->trainer->SetProgress(progress.members(), progress.data_epochs());
  job_->trainer->SetGuard({.rejects = progress.reject_large_updates(),
                           .peers = {progress.peers_scale_length(), progress.peers_scale_size()}});
  if (job_->script_trainer == nullptr) return;
  job_->script_trainer->SetChief({.is_chief = progress.speaker() == job_->member,
                                  .message = progress.said(),
                                  .resign = progress.resign(),
                                  .evaluates = progress.chief_evaluates(),
                                  .peer = {progress.chief().member(), progress.chief().address()}});
  job_->script_trainer->SetStalled(progress.stalled());
  if (!progress.awaits_checkpoint() && job_->script_trainer->states().EndOffer()) {
    job_->script_trainer->NoteSaved();
  }
}

void Worker::Train() {
  LogInfo("training");
  admitted_ = true;
  job_->trainer->Resume();
}

void Worker::Finish(const gossip::TreePlace& tree) {
  LogInfo("training finished; starting the final average");
  job_->trainer->Finish();
  job_->driver->Finish(tree);
}

void Worker::Idle() {
  job_->driver->Idle([] { LogInfo("exchanges stopped"); });
}

void Worker::Evaluate(uint64_t id) {
  const auto answer = [this, id](const absl::StatusOr<train::Evaluation>& found) {
    proto::Evaluated result;
    result.set_id(id);
    if (found.ok()) {
      Remember(*found);
      result.set_loss(found->loss);
      result.set_accuracy(found->accuracy);
      result.set_samples(found->samples);
    }
    client_->Post([id, result, status = found.status()](control::Session& session) {
      session.OnEvaluated(id, status, result);
    });
  };
  if (job_->network_trainer == nullptr) return answer(absl::UnimplementedError(kOnlyBuiltIn));
  job_->network_trainer->Evaluate(answer);
}

void Worker::WriteCheckpoint(const proto::WriteCheckpoint& request) {
  checkpoint_asked_ = request.id();
  if (job_->script_trainer == nullptr) return QueueCheckpoint(job_, request, script::SavedState());
  const auto queue = [this, job = job_, request](auto state) {
    QueueCheckpoint(job, request, std::move(state));
  };
  if (request.has_source()) return CopyFinalState(job_, request, queue);
  if (!request.separate_frozen()) {
    return job_->script_trainer->states().Save(std::nullopt, queue);
  }
  tasks_.Post([job = job_, path = request.path(), queue] {
    job->script_trainer->states().Save(job->frozen_files.Stored(path), queue);
  });
}

// From any thread.
void Worker::QueueCheckpoint(const std::shared_ptr<JobParts>& job,
                             const proto::WriteCheckpoint& request,
                             absl::StatusOr<script::SavedState> script_state) {
  const bool is_final = job->script_trainer != nullptr && job->script_trainer->finalized();
  tasks_.Post([this, job, request, state = std::move(script_state), is_final] {
    // A slow disk has delayed this request, and a newer one has replaced it.
    if (request.id() != checkpoint_asked_) return;
    proto::CheckpointWritten written;
    written.set_id(request.id());
    written.set_path(request.path());
    const Time begun = clock_.Now();
    const absl::Status status =
        worker::WriteCheckpoint(*job, request.path(), request.progress(), state);
    if (status.ok()) unreadable_.erase(request.path());
    if (options_.profile != nullptr) {
      options_.profile->OnCheckpoint(begun, clock_.Now(), status.ok());
    }
    if (!status.ok()) {
      written.set_error(std::string(status.message()));
      written.set_code(status.raw_code());
      if (is_final && state.ok() && state->frozen_name.empty())
        *written.mutable_offered() = OfferFinalState(*job, state->state);
    }
    if (job->write_only) client_->Post([](control::Session& session) { session.OnNews(); });
    client_->Post([written](control::Session& session) { session.OnCheckpointWritten(written); });
    if (is_final && !written.has_offered()) job->script_trainer->NoteSaved();
    // After the answer, since it may read older checkpoints. Also on a full disk, where it may free
    // space: fewer may be wanted than before, and a writer that died may have left half a file.
    if (status.ok() || absl::IsResourceExhausted(status)) {
      DeleteOldCheckpoints(*job, status.ok() ? request.path() : "", unreadable_,
                           [&] { return request.id() != checkpoint_asked_; });
    }
  });
}

void Worker::Finalize(const proto::Finalize& request) {
  const auto finalized = [this, id = request.id()](const absl::StatusOr<train::Finalized>& found) {
    proto::Finalized result;
    result.set_id(id);
    if (found.ok()) {
      result.set_test_samples(found->test_samples);
      result.set_evaluation_seconds(found->evaluation_seconds);
      if (found->result) *result.mutable_result() = Describe(*found->result);
    } else {
      result.set_error(std::string(found.status().message()));
    }
    client_->Post([result](control::Session& session) { session.OnFinalized(result); });
  };
  if (job_->script_trainer != nullptr)
    job_->script_trainer->AwaitCheckpoint(request.checkpoint_follows());
  // Exchanges end first: what they would still mix in would be missing from the checkpoint.
  job_->driver->Idle([job = job_, finalized] { job->trainer->Finalize(finalized); });
}

void Worker::EvaluateSlice(const proto::EvaluateSlice& request) {
  if (job_->network_trainer != nullptr) return slices_->Evaluate(request);
  proto::SliceEvaluated result;
  result.set_id(request.id());
  result.set_error(kOnlyBuiltIn);
  client_->Post([result](control::Session& session) { session.OnSliceEvaluated(result); });
}

void Worker::FillReport(proto::Report& report) {
  if (!job_) return;
  worker::FillReport(CountsOf(*job_), baseline_, report);
  job_->FillActivity(report);
  report.set_has_model(admitted_ &&
                       (job_->script_trainer == nullptr || job_->script_trainer->has_model()));
  if (job_->script_trainer != nullptr) FillScriptReport(*job_->script_trainer, report);
  job_->transfer.Fill(report);
  *report.mutable_partners() = job_->partners.Take();
  std::vector<dataset::Warning> warnings = job_->Warnings();
  if (std::string lost = curves_.warning(); !lost.empty()) {
    warnings.push_back({.reason = "CurvesNotWritten", .message = std::move(lost)});
  }
  for (dataset::Warning& warning : warnings) {
    proto::Warning& told = *report.add_warnings();
    told.set_reason(std::move(warning.reason));
    told.set_message(std::move(warning.message));
  }
}

void Worker::Stop(const std::string& reason, bool refused) {
  LogInfo("stopping: {}", reason);
  refused_ = refused;
  stop_reason_ = reason;
  stopped_ = true;
  options_.on_stopped();
}

metrics::WorkerCounts Worker::Counts() const {
  metrics::WorkerCounts counts;
  counts.traffic = transport_.traffic();
  if (const auto job = CurrentJob()) {
    counts.trainer = job->trainer->counts();
    counts.gossip = job->driver->counts();
    if (job->compute) counts.device = job->compute->memory();
  }
  MutexLock lock(mutex_);
  counts.evaluation = last_evaluation_;
  return counts;
}

void Worker::Remember(const train::Evaluation& evaluation) {
  MutexLock lock(mutex_);
  last_evaluation_ = evaluation;
}

void Worker::Part(Time deadline) {
  const auto job = CurrentJob();
  if (!job || job->driver->counts().neighbours == 0) return;
  if (job->script_trainer == nullptr) {
    if (job->spec.algorithm != api::Algorithm::kAdPsgd) return;  // the others average each step
    job->trainer->Pause();
  }
  job->driver->Part();
  for (; clock_.Now() < deadline; std::this_thread::sleep_for(1ms)) {
    const gossip::GossipCounts counts = job->driver->counts();
    if (counts.parted || counts.neighbours == 0 || stopped_) return;
  }
  LogWarn("the last exchange before leaving timed out; this worker's latest steps are lost");
}

void Worker::WindDown() {
  const auto job = CurrentJob();
  if (!job) return;
  job->driver->BeginNoMore();
  job->trainer->Pause();
}

void Worker::Shutdown(Time deadline) {
  if (job_) {
    job_->driver->Stop(deadline);
    job_->trainer->Stop();
    const train::TrainerCounts counts = job_->trainer->counts();
    if (counts.updates.largest_ratio > 0) {
      LogInfo("the largest update was {:.3g} times as large as usual; {} rejected",
              counts.updates.largest_ratio, Counted(counts.updates.rejected, "update"));
    }
    LogInfo(
        "trained on {} samples in {} steps; {} of these samples were not assigned by the "
        "coordinator",
        counts.samples, counts.steps, counts.unleased_samples);
  }
  tasks_.Stop();
  curves_.Finish(clock_, deadline);
}

}  // namespace grapevine::worker
