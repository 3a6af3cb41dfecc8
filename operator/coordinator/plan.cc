#include "operator/coordinator/plan.h"

#include <algorithm>
#include <array>
#include <cstdlib>

#include "fmt/format.h"

namespace grapevine::coordinator {
namespace {

// Batch normalisation needs two samples, except in a script with batches of one. The upper limit
// keeps the number of batches in all data epochs within 63 bits.
constexpr int64_t kFewestSamples = 2;
constexpr int64_t kMostSamples = 1'000'000'000;
// Larger values are a mistake.
constexpr int64_t kMostBatchSize = 1'000'000;
constexpr int64_t kMostDataEpochs = 100'000;

api::Batching OwnBatching(const topology::v1::Built& built) {
  const topology::v1::Script& script = built.script();
  const int64_t step = (script.step_samples() - 1) / std::max<int64_t>(script.batch_size(), 1) + 1;
  return {.samples = built.samples(),
          .batch_size = script.batch_size(),
          .step_batches = script.world_size() > 1 ? script.world_size() * step : 1};
}

// Whether a script can cut these batches into its own. With another size, each of the two may have
// rounded the number of samples to whole batches or steps.
bool CanCut(const topology::v1::Built& built, const api::Batching& job) {
  const api::Batching own = OwnBatching(built);
  if (job.batch_size == own.batch_size && job.step_batches == own.step_batches) {
    return job.samples == own.samples;
  }
  return job.batch_size >= 1 && job.batch_size <= kMostBatchSize && job.samples >= 1 &&
         job.step_batches >= 1 && job.step_batches <= kMostBatchSize &&
         std::abs(job.samples - own.samples) <
             job.batch_size * job.step_batches + own.batch_size * own.step_batches;
}

// The number of the job's batches that are as much as so many of a script's own.
int64_t InBatchesOf(const api::Batching& job, const topology::v1::Built& built, int64_t batches) {
  const api::Batching own = OwnBatching(built);
  const int64_t per_epoch = own.batches();
  batches = std::clamp<int64_t>(batches, 0, per_epoch * built.script().data_epochs());
  const int64_t rest = (batches % per_epoch * own.batch_size + job.batch_size - 1) / job.batch_size;
  const int64_t jobs_per_epoch = job.batches();
  return batches / per_epoch * jobs_per_epoch + std::min(rest, jobs_per_epoch);
}

std::string WhyOutOfBounds(const topology::v1::Built& built) {
  const topology::v1::Script& script = built.script();
  const int64_t fewest = script.batch_size() == 1 ? 1 : kFewestSamples;
  if (built.samples() < fewest || built.samples() > kMostSamples) {
    return fmt::format("built.samples must be from {} to {}, got {}", fewest, kMostSamples,
                       built.samples());
  }
  if (!built.has_script()) return "";
  if (script.batch_size() < 1 || script.batch_size() > kMostBatchSize) {
    return fmt::format("the script's batch size must be from 1 to {}, got {}", kMostBatchSize,
                       script.batch_size());
  }
  if (script.step_samples() < 1 || script.step_samples() > kMostSamples) {
    return fmt::format("the script's samples per step must be from 1 to {}, got {}", kMostSamples,
                       script.step_samples());
  }
  if (script.world_size() > kMostBatchSize || OwnBatching(built).step_batches > kMostBatchSize) {
    return fmt::format("a step of all workers must have at most {} batches", kMostBatchSize);
  }
  if (script.data_epochs() < 1 || script.data_epochs() > kMostDataEpochs) {
    return fmt::format("the script's epochs must be from 1 to {}, got {}", kMostDataEpochs,
                       script.data_epochs());
  }
  return "";
}

std::string WhyOtherScript(const topology::v1::Built& built, const progress::LedgerOptions& plan) {
  const topology::v1::Script& script = built.script();
  if (script.has_job_batching() && FromProto(script.job_batching()) != plan.batching()) {
    return fmt::format("its leases count batches of {} samples, the job's of {}",
                       script.job_batching().batch_size(), plan.batch_size);
  }
  if (script.data_epochs() != plan.data_epochs) {
    return fmt::format("the script trains {} epochs, the job {}", script.data_epochs(),
                       plan.data_epochs);
  }
  // A new coordinator takes the number from any member.
  if (InBatchesOf(plan.batching(), built, script.batches()) != plan.batches) {
    return fmt::format(
        "the script trains on {} batches of {} samples, the job on {} of {}; if workers differ in "
        "size, give a number of epochs instead of steps",
        script.batches(), script.batch_size(), plan.batches, plan.batch_size);
  }
  return "";
}

}  // namespace

progress::LedgerOptions PlanOf(const JobConfig& config, const topology::v1::Built& built,
                               const api::Batching& recorded) {
  if (!config.scripted) {
    return {.samples_per_epoch = built.samples(),
            .batch_size = config.batch_size,
            .data_epochs = config.data_epochs};
  }
  const topology::v1::Script& script = built.script();
  const api::Batching stored = FromProto(built.checkpoint().progress().batching());
  const api::Batching resized{built.samples(), stored.batch_size, stored.step_batches};
  const std::array known{recorded, FromProto(script.job_batching()), stored, resized,
                         OwnBatching(built)};
  const api::Batching batching =
      *std::ranges::find_if(known, [&](const api::Batching& each) { return CanCut(built, each); });
  return {.samples_per_epoch = batching.samples,
          .batch_size = batching.batch_size,
          .data_epochs = script.data_epochs(),
          .batches = InBatchesOf(batching, built, script.batches()),
          .batches_before = InBatchesOf(batching, built, script.batches_before()),
          .by_data_epoch = script.by_data_epoch(),
          .near_data_epoch = !script.by_data_epoch(),
          .step_batches = batching.step_batches,
          .accumulated = std::clamp<int64_t>(script.accumulated(), 1, batching.batches())};
}

std::string WhyUnlike(const topology::v1::Built& built, const progress::LedgerOptions* plan) {
  if (std::string why = WhyOutOfBounds(built); !why.empty() || plan == nullptr) return why;
  if (HasOtherData(built, *plan)) {
    return fmt::format("the training set has {} samples, the job's has {}", built.samples(),
                       plan->samples_per_epoch);
  }
  return built.has_script() ? WhyOtherScript(built, *plan) : "";
}

bool HasOtherData(const topology::v1::Built& built, const progress::LedgerOptions& plan) {
  return WhyOutOfBounds(built).empty() && built.samples() != plan.samples_per_epoch &&
         !CanCut(built, plan.batching());
}

topology::v1::Batching ToProto(const api::Batching& batching) {
  topology::v1::Batching written;
  written.set_samples(batching.samples);
  written.set_batch_size(batching.batch_size);
  if (batching.step_batches > 1) written.set_step_batches(batching.step_batches);
  return written;
}

api::Batching FromProto(const topology::v1::Batching& batching) {
  return {batching.samples(), batching.batch_size(), std::max<int64_t>(batching.step_batches(), 1)};
}

}  // namespace grapevine::coordinator
