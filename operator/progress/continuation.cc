#include "operator/progress/continuation.h"

#include <algorithm>
#include <string>

#include "fmt/format.h"

namespace grapevine::progress {
namespace {

// A checkpoint may have any numbers. Within this limit, no product overflows.
constexpr int64_t kMostCount = 2'000'000'000;

bool IsCount(int64_t number) { return number >= 0 && number <= kMostCount; }

bool HasOnlyCounts(const Progress& progress) {
  return IsCount(progress.data_epoch) && IsCount(progress.batching.samples) &&
         IsCount(progress.batching.step_batches) &&
         std::ranges::all_of(progress.done, [](const BatchRange& range) {
           return IsCount(range.data_epoch) && IsCount(range.first_batch) &&
                  IsCount(range.end_batch);
         });
}

// The number of batches from the job's start to the end of the last one that is done.
int64_t Reach(const Progress& progress, int64_t batches_per_epoch) {
  int64_t reach = progress.data_epoch * batches_per_epoch;
  for (const BatchRange& range : progress.done) {
    reach = std::max(reach, range.data_epoch * batches_per_epoch + range.end_batch);
  }
  return reach;
}

// `stored`, in epochs of another number of samples. Its own `samples` are not updated.
Progress Resize(Progress stored, const LedgerOptions& job) {
  if (job.data_epochs == 1 && stored.data_epoch == 1 && stored.done.empty()) {
    stored.data_epoch = 0;
    stored.done = {{0, 0, stored.batching.batches()}};
  }
  stored.batching = job.batching();
  return stored;
}

int64_t CountSamples(const Progress& progress) {
  const api::Batching& batching = progress.batching;
  int64_t samples = progress.data_epoch * batching.SamplesBefore(batching.batches());
  for (const BatchRange& range : progress.done) {
    samples += batching.SamplesBefore(range.end_batch) - batching.SamplesBefore(range.first_batch);
  }
  return samples;
}

absl::Status Refusal(const std::string& what, const std::string& remedy) {
  return absl::FailedPreconditionError(fmt::format("{}; {}, or start a new job", what, remedy));
}

absl::Status EndsEarlier(int64_t reach, int64_t total, int64_t batches_per_epoch, bool in_epochs) {
  if (!in_epochs) {
    return Refusal(
        fmt::format("it has reached batch {}, but the job now has only {}", reach, total),
        "give at least as many steps");
  }
  return Refusal(
      fmt::format("it has reached epoch {}, but the job now has only {}",
                  (reach + batches_per_epoch - 1) / batches_per_epoch, total / batches_per_epoch),
      "give at least as many epochs");
}

absl::Status OtherData() {
  return Refusal("its progress was counted with another training set or batch size",
                 "resume with those");
}

}  // namespace

absl::StatusOr<Progress> Continue(const Progress& stored, const LedgerOptions& job) {
  if (!HasOnlyCounts(stored)) return OtherData();
  const api::Batching& before = stored.batching;
  const bool resized = before.batch_size == job.batch_size && before.samples > 0 &&
                       before.samples != job.samples_per_epoch;
  Progress progress = resized ? Resize(stored, job) : stored;

  Ledger ledger(job);
  const int64_t per_epoch = job.batching().batches();
  const int64_t total = ledger.batches_total();
  const int64_t reach = Reach(progress, per_epoch);
  // Without the stored batch size, a batch beyond the epoch's end may be one of another size.
  const bool overruns = std::ranges::any_of(
      progress.done, [&](const BatchRange& range) { return range.end_batch > per_epoch; });
  if (overruns && !resized) return OtherData();
  if (reach > total) {
    return EndsEarlier(reach, total, per_epoch, total % per_epoch == 0 && !overruns);
  }
  if (resized) {
    progress.samples = CountSamples(progress);
    if (overruns || progress.samples < stored.samples) {
      return Refusal(fmt::format("its epochs have {} samples, but the job's now have only {}",
                                 before.samples, job.samples_per_epoch),
                     "resume with at least as many");
    }
  }
  if (!ledger.Restore(progress).ok()) return OtherData();
  return progress;
}

}  // namespace grapevine::progress
