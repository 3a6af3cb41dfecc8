#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "api/batch_range.h"
#include "worker/store/parameter_layout.h"
#include "worker/store/parameter_store.h"

namespace grapevine::checkpoint {

// What a checkpoint has besides tensors: its job and that job's progress.
struct Manifest {
  std::string job_uid;
  uint64_t layout_hash = 0;
  int64_t samples = 0;
  int64_t data_epoch = 0;             // the lowest one with batches left
  std::vector<api::BatchRange> done;  // of data_epoch and later ones
  api::Batching batching{};           // that `done` counts in
  std::string frozen{};  // the name of the FrozenFile with its other tensors; empty: it has all

  bool operator==(const Manifest&) const = default;
};

// A checkpoint is one safetensors file: u64 little-endian header length, JSON header, then the
// tensors, all F32, under their names in the layout, and after them the momentum of each trained
// one as "momentum.<name>"; "__metadata__" carries the manifest. Any reader of safetensors opens
// it.
inline constexpr char kMomentumPrefix[] = "momentum.";

// Writes the contents of the store to a temporary file beside `file`, flushes it, renames it, reads
// its header and last byte back and flushes the folder, which is created if missing. Training may
// go on, since it reads chunk by chunk. A failure loses no earlier checkpoint. The message does not
// name the file, so that it is the same for each attempt. ResourceExhausted: the disk or a quota is
// full; PermissionDenied: the disk is read-only, or this user may not write there; NotFound: the
// volume is gone; DataLoss: a value is not finite. Costs a chunk of memory.
//
// If the rename fails or loses the data, as on object storage, it writes `file` itself, and so do
// later calls for that folder.
absl::Status Write(const std::string& file, const Manifest& manifest,
                   const store::ParameterLayout& layout, const store::ParameterStore& store);

// Checks everything in a file except the values: header, names, shapes, offsets, size. NotFound;
// InvalidArgument, which says what is wrong with it; or Unavailable if the volume fails, which says
// nothing about the file. Does not retry.
absl::StatusOr<Manifest> ReadManifest(const std::string& file);

// Reads the manifest, with retries. Besides ReadManifest's errors: FailedPrecondition if the
// checkpoint is of another job.
absl::Status CheckJob(const std::string& file, const std::string& job_uid);

// Fills weights and momentum of the store, by name; momentum that is not in the file is zero.
// Retries if the volume fails. Besides ReadManifest's errors: FailedPrecondition if the tensors are
// not those of the layout, and DataLoss if a value is not finite. Only DataLoss and Unavailable may
// leave the store changed, and it never gets such a value.
absl::StatusOr<Manifest> Load(const std::string& file, const store::ParameterLayout& layout,
                              store::ParameterStore& store);

// Writes the same kind of file with a script's own tensors, of any type, in place of the layout's.
// `state` is a safetensors file; the manifest is added to its metadata. "format" says 2, or 3 if
// the manifest names frozen tensors.
absl::Status WriteScript(const std::string& file, const Manifest& manifest,
                         std::span<const std::byte> state);
// Reads the file and its frozen tensors, as one safetensors file, into the memory that `allocate`
// returns for that size, once per attempt. Errors are those of Load, and ResourceExhausted if that
// memory is too small. The values are not checked: see FiniteCheck.
absl::Status LoadScript(const std::string& file,
                        const std::function<std::span<std::byte>(size_t bytes)>& allocate);

}  // namespace grapevine::checkpoint
