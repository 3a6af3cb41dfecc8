#include "worker/assembly/job_parts.h"

#include <algorithm>
#include <utility>

#include "api/worker_health.h"
#include "base/text.h"
#include "fmt/format.h"
#include "worker/assembly/compute_choice.h"
#include "worker/assembly/spec_options.h"
#include "worker/builtin/nn/models.h"
#include "worker/checkpoint/finite_check.h"
#include "worker/links/host_link.h"
#include "worker/train/permutation.h"

namespace grapevine::worker {
namespace {

constexpr uint64_t kLeaseSeedFactor = 0x9e3779b97f4a7c15;
constexpr int kFailedTransfersToWarn = 5;
constexpr int kLeastPart = 3;  // least samples per GPU if several share a batch

// Why the model cannot be made: it does not fit the samples, or the batch is too large for the
// memory.
Unfit WhyNoModel(const api::Training& training, const absl::Status& status) {
  const std::string why(status.message());
  if (!absl::IsResourceExhausted(status)) return {"InvalidModel", why};
  return {"InvalidModel",
          fmt::format(
              "spec.training.batchSize must be small enough for {} to fit in memory, got {} ({})",
              api::ToString(training.model), training.batch_size, why)};
}

// The images that a GPU augments itself. Null for a CPU, and if samples are not held as bytes.
const dataset::ImageTable* TableForGpu(const JobParts& job) {
  return job.compute->device().empty() ? nullptr : job.dataset->table();
}

std::optional<Unfit> MakeModel(const JobPartsOptions& options, JobParts& job) {
  // First, since a dataset takes long to read.
  auto compute = ChooseCompute(job.spec.training, options.threads, options.gpu);
  if (!compute.ok()) return Unfit{"InvalidDevice", std::string(compute.status().message())};
  job.compute = *std::move(compute);
  auto dataset = dataset::Open(SourceOf(job.spec.training.dataset));
  if (!dataset.ok()) return Unfit{"InvalidDataset", std::string(dataset.status().message())};
  job.dataset = *std::move(dataset);
  const int parts = job.compute->parts(), batch_size = job.spec.training.batch_size;
  if (parts > 1 && (batch_size % parts != 0 || batch_size < kLeastPart * parts)) {
    return Unfit{"InvalidModel", fmt::format("spec.training.batchSize must be a multiple of {} and "
                                             "at least {}, got {} (the worker has {} GPUs)",
                                             parts, kLeastPart * parts, batch_size, parts)};
  }
  const dataset::Shape& shape = job.dataset->shape();
  auto model = nn::MakeModel({.name = api::ToString(job.spec.training.model),
                              .channels = shape.channels,
                              .height = shape.height,
                              .width = shape.width,
                              .classes = job.dataset->classes(),
                              .batch_size = batch_size / parts},
                             job.compute->backend());
  if (!model.ok()) return WhyNoModel(job.spec.training, model.status());
  job.model = *std::move(model);
  auto store = job.compute->MakeStore(job.model->layout().size, wire::kChunkElements);
  if (!store.ok()) return WhyNoModel(job.spec.training, store.status());
  job.store = *std::move(store);
  job.link_maker = job.compute->MakeLinkMaker(*job.store);
  train::LearnerOptions learning =
      LearnerOptionsOf(job.spec.training, job.dataset->size(dataset::Split::kTrain));
  learning.table = TableForGpu(job);
  auto learner = job.compute->MakeLearner(learning, *job.model, *job.store);
  if (!learner.ok()) return WhyNoModel(job.spec.training, learner.status());
  job.learner = *std::move(learner);
  job.layout = job.model->layout();
  job.samples = job.dataset->size(dataset::Split::kTrain);
  job.device = job.compute->device();
  return std::nullopt;
}

void MakeLeases(uint64_t own_seed, int64_t batch_size, const JobPartsOptions& options,
                JobParts& job) {
  job.leases = std::make_unique<train::LeaseQueue>(train::LeaseQueueOptions{
      .batches_per_epoch = train::BatchesPerEpoch(job.samples, batch_size),
      .seed = own_seed,
      .on_starved = [&job, on_report_due = options.on_report_due](bool starved) {
        job.starved = starved;
        job.driver->SetStarved(starved);
        if (starved) return on_report_due();
        if (job.script_trainer != nullptr) job.script_trainer->Wake();
      }});
}

// Whether the trainer waits after a step if gossip says so. Members with a GPU begin the next step
// before the last one has ended, which is worth more than to exchange in between.
bool TrainerWaits(const JobParts& job) {
  if (job.script) return false;
  return ExchangePolicyOf(job.spec).pace != wire::Pace::kFree || job.compute->device().empty();
}

void MakeTraining(const JobPartsOptions& options, JobParts& job) {
  gossip::Driver* const driver = job.driver.get();
  train::TrainerOptions trainer = TrainerOptionsOf(job.spec);
  if (!job.compute->device().empty()) trainer.prefetch_threads = options.threads;
  trainer.placements = TableForGpu(job) != nullptr;
  trainer.on_step = [driver] { driver->NoteStep(); };
  if (TrainerWaits(job)) {
    trainer.await_exchanges = [&job] {
      job.awaits_exchanges = true;
      job.driver->AwaitExchanges();
      job.awaits_exchanges = false;
    };
  }
  const bool paced = ExchangePolicyOf(job.spec).pace != wire::Pace::kFree;
  trainer.on_rest = [&job, paced](bool rests) {
    job.rests = rests;
    if (paced) job.driver->SetResting(rests);
  };
  trainer.on_failure = options.on_failure;
  if (metrics::Profile* const profile = options.profile) {
    trainer.on_activity = [profile](const train::Activity& each) { profile->OnActivity(each); };
  }
  auto network_trainer = std::make_unique<train::NetworkTrainer>(
      trainer, *job.learner, *job.model, *job.dataset, *job.store, *job.leases);
  job.network_trainer = network_trainer.get();
  job.trainer = std::move(network_trainer);
}

// The same for all members of a job, and different for each job.
uint64_t SeedOf(const std::string& uid) { return Fnv1a(uid); }

void MakeScriptTrainer(const JobPartsOptions& options, script::ScriptStore& store, JobParts& job) {
  auto trainer = std::make_unique<script::ScriptTrainer>(
      script::ScriptTrainerOptions{
          .seed = SeedOf(job.uid),
          .on_hand_over = std::bind_front(&gossip::Driver::HandOver, job.driver.get()),
          .on_edit = std::bind_front(&gossip::Driver::BeginEdit, job.driver.get()),
          .on_last_step = [driver = job.driver.get()] { driver->NoteLastStep(); },
          .on_signal = std::bind_front(&gossip::Driver::AnnouncePart, job.driver.get()),
          .status =
              [&job] {
                const gossip::GossipCounts now = job.driver->counts();
                const double norm = std::max(now.weights_norm, 1e-30);
                return nlohmann::json{{"member", job.member.load()},
                                      {"exchanges", now.completed},
                                      {"distance", now.peer_distance / norm}};
              },
          .copy_carry = std::bind_front(&gossip::Driver::CopyCarry, job.driver.get()),
          .on_failure = options.on_failure,
          .on_report_due = options.on_report_due,
          .on_activity =
              [profile = options.profile](const train::Activity& each) {
                if (profile != nullptr) profile->OnActivity(each);
              }},
      *options.link, job.script, store, *job.leases);
  trainer->exchange().SetOverrides(ScriptOverridesOf(job.spec));
  job.script_trainer = trainer.get();
  job.trainer = std::move(trainer);
}

}  // namespace

checkpoint::OnProgress JobParts::OnProgress(TransferProgress::Kind kind) {
  return [this, kind](uint64_t done, uint64_t bytes) {
    transfer.Note(clock->Now(), kind, done, bytes);
  };
}

std::vector<dataset::Warning> JobParts::Warnings() const {
  std::vector<dataset::Warning> warnings;
  if (dataset != nullptr) warnings = dataset->Warnings();
  if (write_only) {
    warnings.push_back(
        {.reason = "CheckpointsWriteOnly",
         .message = fmt::format("a worker has no permission to list or read {}, so "
                                "it cannot verify checkpoints, delete old ones or resume from one",
                                spec.checkpoint.path)});
  }
  if (failed_transfers >= kFailedTransfersToWarn) {
    warnings.push_back(
        {.reason = "StateTransferFailed",
         .message = fmt::format(
             "the state transfer to a new worker has failed {} times in a row, and is tried again; "
             "the other workers are unreachable, or busy with other transfers",
             kFailedTransfersToWarn)});
  }
  if (rejected_donor) {
    warnings.push_back({.reason = api::kNotFinite,
                        .message = "a new worker rejected a state that was not finite and asked "
                                   "another worker; its log names the sender"});
  }
  if (std::string rare = script_trainer != nullptr ? script_trainer->exchange().warning() : "";
      !rare.empty()) {
    warnings.push_back({.reason = "RareExchanges", .message = std::move(rare)});
  }
  if (script_trainer == nullptr) return warnings;
  if (std::string left_out = script_trainer->logged().warning(); !left_out.empty()) {
    warnings.push_back({.reason = "NumbersLeftOut", .message = std::move(left_out)});
  }
  for (auto& [reason, text] : script_trainer->notices().warnings()) {
    warnings.push_back({.reason = reason, .message = std::move(text)});
  }
  return warnings;
}

void JobParts::FillActivity(topology::v1::Report& report) const {
  using topology::v1::Activity;
  if (script_trainer == nullptr) {
    const train::TrainerCounts counts = trainer->counts();
    const bool waits = starved || rests || awaits_exchanges;
    report.mutable_activity()->set_place(waits ? Activity::PLACE_WAITING : Activity::PLACE_STEP);
    report.mutable_activity()->set_count(counts.steps + counts.skipped_steps);
  } else if (const auto& activity = script_trainer->activity(); activity.memory()) {
    report.mutable_activity()->set_place(static_cast<Activity::Place>(activity.place()));
    report.mutable_activity()->set_count(activity.count());
    report.set_resigned(activity.Resigned());
  }
}

std::optional<Unfit> MakeJobParts(const topology::v1::Assign& assign,
                                  const JobPartsOptions& options, JobParts& job) {
  auto spec = ParseSpec(assign.spec_json());
  if (!spec.ok()) return Unfit{"InvalidSpec", std::string(spec.status().message())};
  job.uid = assign.job_uid();
  job.spec = *std::move(spec);
  if (!options.dataset.empty()) job.spec.training.dataset.path = options.dataset;
  job.checkpoints = job.spec.checkpoint;
  if (job.spec.scripted != (options.link != nullptr)) {
    return Unfit{"InvalidSpec",
                 job.spec.scripted
                     ? "spec.training must be set unless the worker is started by a training script"
                     : "spec.training must be unset when the pods run a training script, got a "
                       "built-in model"};
  }
  script::ScriptStore* script_store = nullptr;
  if (job.spec.scripted) {
    job.script = options.script;
    job.layout = job.script->layout;
    job.samples = job.script->samples;
    job.device = job.script->device;
    auto store = std::make_unique<script::ScriptStore>(job.script->weights(), wire::kChunkElements,
                                                       job.layout.trained_size, job.script->coded);
    script_store = store.get();
    job.store = std::move(store);
    job.link_maker = std::make_unique<links::HostLinkMaker>(*job.store);
  } else if (auto unfit = MakeModel(options, job)) {
    return unfit;
  }
  const uint64_t own_seed = assign.member() * kLeaseSeedFactor + job.spec.training.seed;
  gossip::DriverOptions driver{.seed = own_seed, .policy = ExchangePolicyOf(job.spec)};
  driver.trained = job.layout.trained_size;
  driver.trainer_waits = TrainerWaits(job);
  driver.on_exchange = [&job, profile = options.profile](const gossip::Exchange& each, Time ended) {
    job.partners.Note(each);
    if (job.script_trainer != nullptr && each.MixedElements() > 0) {
      job.script_trainer->exchange().NoteExchange(
          ended - each.begun_at() - each.limit().Stood(ended), each.MixedShare(),
          each.ChunkDelay());
    }
    if (profile != nullptr) profile->OnExchange(each, ended);
  };
  job.clock = options.clock;
  driver.on_transfer = job.OnProgress(topology::v1::Transfer::KIND_FROM_DONOR);
  if (job.script) {
    driver.script = gossip::ScriptState{
        .initial_weights = job.script->weights(),
        .initial_digest = [&job] { return job.script_trainer->initial().digest(); },
        .initial_offer = [&job] { return job.script_trainer->initial().offer(); },
        .frozen = [&job] { return job.script_trainer->states().frozen(); },
        .read =
            [&job](const gossip::Digests& has, bool untrained) {
              return job.script_trainer->states().ForJoiner(has, untrained);
            },
        .read_carry =
            [&job](uint64_t number) { return job.script_trainer->states().Carry(number); },
        .allocate = [&job](size_t bytes) { return job.script_trainer->AllocateState(bytes); },
        .check =
            [&job](std::span<const std::byte> state) {
              absl::Status status = checkpoint::FiniteCheck(job.layout).OfState(state);
              if (!status.ok()) job.rejected_donor = true;
              return status;
            },
        .take = [&job] { job.script_trainer->TakeState(); }};
  }
  job.driver = std::make_unique<gossip::Driver>(driver, *options.transport, *job.store,
                                                *job.link_maker, *options.clock);
  const int64_t batch_size = job.script ? job.script->batch_size : job.spec.training.batch_size;
  MakeLeases(own_seed, batch_size, options, job);
  if (script_store != nullptr) {
    MakeScriptTrainer(options, *script_store, job);
  } else {
    MakeTraining(options, job);
  }
  return std::nullopt;
}

}  // namespace grapevine::worker
