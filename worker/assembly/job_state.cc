#include "worker/assembly/job_state.h"

#include <algorithm>
#include <cstdint>
#include <functional>
#include <ranges>
#include <span>
#include <vector>

#include "base/log.h"
#include "base/shared_mapping.h"
#include "base/volume_read.h"
#include "fmt/format.h"
#include "worker/checkpoint/checkpoint.h"
#include "worker/checkpoint/finite_check.h"
#include "worker/wire/average.h"

namespace grapevine::worker {
namespace {

namespace proto = topology::v1;

checkpoint::Manifest ManifestOf(const JobParts& job, const proto::JobProgress& progress) {
  checkpoint::Manifest manifest{.job_uid = job.uid,
                                .layout_hash = job.model_hash(),
                                .samples = progress.samples(),
                                .data_epoch = progress.data_epoch()};
  if (job.script) {
    manifest.batching = BatchingOf(progress.batching());
  }
  for (const proto::BatchRange& range : progress.done()) {
    manifest.done.push_back({range.data_epoch(), range.first_batch(), range.end_batch()});
  }
  return manifest;
}

std::string ModelName(const JobParts& job) {
  if (job.script) return "the script's model";
  return fmt::format("{} on {}", api::ToString(job.spec.training.model),
                     api::ToString(job.spec.training.dataset.name));
}

void ClearMomentum(store::ParameterStore& store) {
  const std::vector<float> zero(store.ChunkElements(0));
  for (uint32_t chunk = 0; chunk < store.chunks(); ++chunk) {
    store.LoadMomentum(chunk, std::span(zero).first(store.ChunkElements(chunk)));
  }
}

}  // namespace

std::optional<Unfit> FindCheckpoint(const JobParts& job, const std::set<std::string>& unreadable,
                                    absl::StatusOr<checkpoint::Found>& found) {
  found = checkpoint::FindNewest(job.checkpoints.path, job.uid, unreadable);
  const uint64_t wanted = job.model_hash();
  if (!found.ok() || found->manifest.layout_hash == wanted) return std::nullopt;
  return Unfit{"InvalidCheckpoint",
               fmt::format("{}: the checkpoint is of another model: its layout hash must be "
                           "{:016x} ({}), got {:016x}",
                           found->file, wanted, ModelName(job), found->manifest.layout_hash)};
}

api::Batching BatchingOf(const proto::Batching& batching) {
  return {batching.samples(), batching.batch_size(), std::max<int64_t>(batching.step_batches(), 1)};
}

proto::Checkpoint Describe(const checkpoint::Found& found) {
  proto::Checkpoint checkpoint;
  checkpoint.set_path(found.file);
  checkpoint.set_skipped(found.skipped);
  proto::JobProgress& progress = *checkpoint.mutable_progress();
  progress.set_samples(found.manifest.samples);
  progress.set_data_epoch(found.manifest.data_epoch);
  if (const api::Batching& batching = found.manifest.batching; batching.batch_size > 0) {
    progress.mutable_batching()->set_samples(batching.samples);
    progress.mutable_batching()->set_batch_size(batching.batch_size);
    progress.mutable_batching()->set_step_batches(batching.step_batches);
  }
  for (const api::BatchRange& done : found.manifest.done) {
    proto::BatchRange& range = *progress.add_done();
    range.set_data_epoch(done.data_epoch);
    range.set_first_batch(done.first_batch);
    range.set_end_batch(done.end_batch);
  }
  return checkpoint;
}

namespace {

absl::Status CheckOnce(JobParts& job, const std::string& file,
                       const std::function<bool()>& gives_way) {
  if (job.good_checkpoints.contains(file)) return absl::OkStatus();
  checkpoint::TensorReader reader(file);
  if (!reader.contents().ok()) return reader.contents().status();
  const checkpoint::FiniteCheck finite(job.layout);
  absl::Status status = reader.ReadAll({}, [&](const auto& tensor, auto values) {
    return gives_way() ? absl::AbortedError("it is not checked now, since a write is waiting")
                       : finite.OfValues(tensor, values);
  });
  if (status.ok()) job.good_checkpoints.insert(file);
  return status;
}

// Whether this worker may not read the checkpoint or its frozen tensors.
bool IsWriteOnly(const std::string& file) {
  const auto manifest = checkpoint::ReadManifest(file);
  if (!manifest.ok() || manifest->frozen.empty()) return IsReadDenied(manifest.status());
  const std::string frozen = checkpoint::FrozenPath(checkpoint::FolderOf(file), manifest->frozen);
  return IsReadDenied(checkpoint::TensorReader(frozen).contents().status());
}

uint32_t ChecksumOfState(std::span<const std::byte> state) {
  uint32_t crc = 0;
  for (const std::span<const std::byte> piece : state | std::views::chunk(wire::kChunkBytes)) {
    crc = wire::Crc32c(piece, crc);
    DropPages(piece);
  }
  return crc;
}

// `state` gets a script's; a built-in model's goes into the store.
absl::Status ReadCheckpoint(const std::string& path, JobParts& job,
                            std::shared_ptr<script::MappedFile>& state) {
  const checkpoint::OnProgress progress = job.OnProgress(proto::Transfer::KIND_FROM_CHECKPOINT);
  const auto allocate = [&state](size_t bytes) {
    state = script::MappedFile::MakeForState(bytes);
    return state ? state->bytes() : std::span<std::byte>();
  };
  absl::Status status =
      job.script ? checkpoint::LoadScript(path, allocate,
                                          std::bind_front(&checkpoint::FiniteCheck::OfValues,
                                                          checkpoint::FiniteCheck(job.layout)),
                                          progress)
                 : checkpoint::Load(path, job.layout, *job.store, progress).status();
  progress(0, 0);
  return status;
}

}  // namespace

void LoadSeed(const std::string& path, JobParts& job, std::function<void(absl::Status)> done) {
  std::shared_ptr<script::MappedFile> state;
  if (!path.empty()) {
    if (const absl::Status status = ReadCheckpoint(path, job, state); !status.ok()) {
      return done(status);
    }
    if (state) return job.script_trainer->Restore(std::move(state), path, std::move(done));
  } else if (job.script_trainer != nullptr) {
    job.script_trainer->LoadOwnStart();
  } else {
    std::vector<float> weights(job.layout.size);
    job.model->InitialValues(static_cast<uint64_t>(job.spec.training.seed), weights);
    job.store->Load(weights);
  }
  if (job.script_trainer == nullptr) ClearMomentum(*job.store);
  done(absl::OkStatus());
}

void LoadCheckpoint(const std::string& path, JobParts& job,
                    std::function<void(absl::Status)> done) {
  if (path.empty())
    return done(absl::NotFoundError("no worker has found the job's checkpoint yet"));
  std::shared_ptr<script::MappedFile> state;
  absl::Status status = checkpoint::CheckJob(path, job.uid);
  if (status.ok()) status = ReadCheckpoint(path, job, state);
  if (status.ok()) job.good_checkpoints.insert(path);
  if (!status.ok() || job.script_trainer == nullptr) return done(status);
  job.script_trainer->Restore(std::move(state), /*weights_of=*/"", std::move(done));
}

void CopyFinalState(const std::shared_ptr<JobParts>& job, const proto::WriteCheckpoint& request,
                    script::ScriptStates::Saved done) {
  if (job->copies_final_state.exchange(true)) {
    return done(absl::UnavailableError("an earlier state transfer has not ended"));
  }
  const auto copied = [job, offered = request.state(),
                       done = std::move(done)](const absl::Status& status) {
    const std::shared_ptr<script::MappedFile> file = job->script_trainer->ReleaseState();
    job->copies_final_state = false;
    if (!status.ok()) return done(status);
    const auto bytes = file->bytes().first(std::min<size_t>(file->bytes().size(), offered.bytes()));
    if (ChecksumOfState(bytes) != offered.crc32c()) {
      return done(absl::UnavailableError("the chief no longer has the final state"));
    }
    done(script::SavedState{.state = {.bytes = bytes, .owner = file}});
  };
  job->driver->CopyScriptState({{request.source().member(), request.source().address()}}, copied);
}

proto::OfferedState OfferFinalState(JobParts& job, const gossip::SharedBytes& state) {
  proto::OfferedState offered;
  offered.set_bytes(state.bytes.size());
  offered.set_crc32c(ChecksumOfState(state.bytes));
  job.script_trainer->states().Offer(state);
  return offered;
}

absl::Status WriteCheckpoint(JobParts& job, const std::string& path,
                             const proto::JobProgress& progress,
                             const absl::StatusOr<script::SavedState>& script_state) {
  const checkpoint::OnProgress on_progress = job.OnProgress(proto::Transfer::KIND_TO_CHECKPOINT);
  checkpoint::Manifest manifest = ManifestOf(job, progress);
  absl::Status status = script_state.status();
  if (job.script_trainer == nullptr) {
    status = checkpoint::Write(path, manifest, job.layout, *job.store, on_progress);
  } else if (status.ok()) {
    manifest.frozen = script_state->frozen_name;
    const auto write = [&] {
      return checkpoint::WriteScript(path, manifest, script_state->state.bytes, on_progress);
    };
    status = manifest.frozen.empty()
                 ? write()
                 : job.frozen_files.Refer(path, manifest.frozen, script_state->frozen.bytes, write);
  }
  on_progress(0, 0);
  if (status.ok()) {
    LogInfo("checkpoint {}", path);
    job.good_checkpoints.insert(path);
    if (IsWriteOnly(path)) job.write_only = true;
  } else {
    LogError("checkpoint {}: {}", path, std::string(status.message()));
  }
  return status;
}

void DeleteOldCheckpoints(JobParts& job, const std::string& written,
                          const std::set<std::string>& unreadable,
                          const std::function<bool()>& gives_way) {
  checkpoint::Retain(job.checkpoints.path, job.uid, job.checkpoints.keep, written, unreadable,
                     [&](const std::string& file) { return CheckOnce(job, file, gives_way); });
}

}  // namespace grapevine::worker
