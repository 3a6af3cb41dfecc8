#include "worker/checkpoint/checkpoint.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <cstring>
#include <functional>
#include <map>
#include <nlohmann/json.hpp>
#include <optional>
#include <span>
#include <utility>

#include "base/check.h"
#include "base/text.h"
#include "base/volume_read.h"
#include "worker/checkpoint/frozen_files.h"
#include "worker/checkpoint/json_count.h"
#include "worker/checkpoint/safetensors.h"
#include "worker/train/finite.h"

namespace grapevine::checkpoint {
namespace {

using nlohmann::json;
using store::ParameterEntry;
using store::ParameterKind;

static_assert(std::endian::native == std::endian::little,
              "tensors are written as they lie in memory");

constexpr int kFormat = 4;  // docs/reference/formats.md has the earlier ones
constexpr std::string_view kFormatPrefix = "grapevine checkpoint ";
// Limit for done ranges: bounds what the JSON can make a reader allocate.
constexpr size_t kMaxRanges = 1 << 20;

std::map<std::string, std::string> EncodeManifest(const Manifest& manifest) {
  json ranges = json::array();
  for (const api::BatchRange& range : manifest.done) {
    ranges.push_back({range.data_epoch, range.first_batch, range.end_batch});
  }
  json progress = {
      {"samples", manifest.samples}, {"dataEpoch", manifest.data_epoch}, {"done", ranges}};
  if (manifest.batching.batch_size > 0) {
    progress["samplesPerDataEpoch"] = manifest.batching.samples;
    progress["batchSize"] = manifest.batching.batch_size;
  }
  if (manifest.batching.step_batches > 1) progress["stepBatches"] = manifest.batching.step_batches;
  std::map<std::string, std::string> metadata{
      {"format", fmt::format("{}{}", kFormatPrefix, kFormat)},
      {"jobUid", manifest.job_uid},
      {"layoutHash", fmt::format("{:016x}", manifest.layout_hash)},
      {"progress", progress.dump()}};
  if (!manifest.frozen.empty()) metadata["frozen"] = manifest.frozen;
  return metadata;
}

// False for other formats, since another tool may have rewritten the file.
bool IsOfLaterRelease(std::string_view format) {
  for (int known = 1; known <= kFormat; ++known) {
    if (format == fmt::format("{}{}", kFormatPrefix, known)) return false;
  }
  return format.starts_with(kFormatPrefix);
}

absl::StatusOr<Manifest> DecodeManifest(const std::map<std::string, std::string>& metadata) {
  const auto value = [&](const char* key) {
    const auto found = metadata.find(key);
    return found == metadata.end() ? std::string() : found->second;
  };
  if (IsOfLaterRelease(value("format"))) {
    return absl::InvalidArgumentError(
        fmt::format("its format {:?} requires a newer release", Beginning(value("format"), 40)));
  }
  Manifest manifest{.job_uid = value("jobUid")};
  const std::string hash = value("layoutHash");
  if (manifest.job_uid.empty() || hash.size() != 16 ||
      hash.find_first_not_of("0123456789abcdef") != std::string::npos) {
    return absl::InvalidArgumentError("jobUid or layoutHash is missing from its metadata");
  }
  manifest.layout_hash = std::stoull(hash, nullptr, 16);
  if (metadata.contains("frozen")) {
    manifest.frozen = value("frozen");
    if (!IsFrozenName(manifest.frozen)) {
      return absl::InvalidArgumentError(
          "the name of its frozen tensors in its metadata is malformed");
    }
  }
  const json progress = json::parse(value("progress"), nullptr, /*allow_exceptions=*/false);
  if (!progress.is_object() || !progress.contains("samples") || !progress.contains("dataEpoch") ||
      !progress.contains("done") || !IsCount(progress["samples"]) ||
      !IsCount(progress["dataEpoch"]) || !progress["done"].is_array() ||
      progress["done"].size() > kMaxRanges) {
    return absl::InvalidArgumentError("the progress in its metadata is malformed");
  }
  manifest.samples = progress["samples"].get<int64_t>();
  manifest.data_epoch = progress["dataEpoch"].get<int64_t>();
  if (progress.contains("batchSize")) {
    const json samples = progress.value("samplesPerDataEpoch", json());
    const json step = progress.value("stepBatches", json(1u));
    if (!IsCount(samples) || !IsCount(progress["batchSize"]) || !IsCount(step) || step == 0) {
      return absl::InvalidArgumentError("the batch size in its metadata is malformed");
    }
    manifest.batching = {samples.get<int64_t>(), progress["batchSize"].get<int64_t>(),
                         step.get<int64_t>()};
  }
  for (const json& range : progress["done"]) {
    if (!range.is_array() || range.size() != 3 ||
        !std::all_of(range.begin(), range.end(), IsCount<json>) || range[1] >= range[2] ||
        range[0] < progress["dataEpoch"]) {
      return absl::InvalidArgumentError(
          "a range of completed batches in its metadata is malformed");
    }
    manifest.done.push_back(
        {range[0].get<int64_t>(), range[1].get<int64_t>(), range[2].get<int64_t>()});
  }
  return manifest;
}

FileHeader HeaderFor(const Manifest& manifest, const store::ParameterLayout& layout) {
  FileHeader header{.metadata = EncodeManifest(manifest)};
  for (const ParameterEntry& entry : layout.entries) {
    header.tensors.push_back(
        {entry.name, entry.shape, entry.offset * sizeof(float), entry.size * sizeof(float)});
  }
  for (const ParameterEntry& entry : layout.entries) {
    if (entry.kind == ParameterKind::kStatistic) continue;
    header.tensors.push_back({kMomentumPrefix + entry.name, entry.shape,
                              (layout.size + entry.offset) * sizeof(float),
                              entry.size * sizeof(float)});
  }
  return header;
}

absl::Status WriteStore(const store::ParameterLayout& layout, const store::ParameterStore& store,
                        const WritePiece& write) {
  std::vector<float> values(store.ChunkElements(0));
  // The layout has no gaps, so the flat vectors are the tensors in a row.
  const auto write_first = [&](size_t elements) {
    if (!train::AllFinite(std::span(values).first(elements))) {
      return absl::DataLossError("the weights or their momentum are not finite");
    }
    return write(std::as_bytes(std::span(values).first(elements)));
  };
  for (uint32_t chunk = 0; chunk < store.chunks(); ++chunk) {
    store.Snapshot(chunk, std::span(values).first(store.ChunkElements(chunk)));
    if (auto status = write_first(store.ChunkElements(chunk)); !status.ok()) return status;
  }
  for (uint32_t chunk = 0; chunk < store.chunks(); ++chunk) {
    const size_t offset = store.ChunkOffset(chunk);
    if (offset >= layout.trained_size) break;
    store.SnapshotMomentum(chunk, std::span(values).first(store.ChunkElements(chunk)));
    const size_t elements = std::min(store.ChunkElements(chunk), layout.trained_size - offset);
    if (auto status = write_first(elements); !status.ok()) return status;
  }
  return absl::OkStatus();
}

absl::StatusOr<Manifest> ManifestIn(const std::string& path, const TensorReader& file) {
  if (!file.contents().ok()) return file.contents().status();
  auto manifest = DecodeManifest(file.contents()->header.metadata);
  if (manifest.ok()) return manifest;
  return absl::InvalidArgumentError(
      fmt::format("{}: {}", path, std::string(manifest.status().message())));
}

std::string DescribeShape(const std::vector<int64_t>& shape) {
  return fmt::format("[{}]", fmt::join(shape, ", "));
}

// Where each tensor of the layout lies in the file, in the layout's order: weights, then momentum
// (null where the file has none).
struct Placement {
  std::vector<const TensorEntry*> weights;
  std::vector<const TensorEntry*> momentum;
};

absl::StatusOr<Placement> Match(const FileHeader& header, const store::ParameterLayout& layout) {
  std::map<std::string_view, const TensorEntry*> by_name;
  for (const TensorEntry& tensor : header.tensors) by_name[tensor.name] = &tensor;
  const auto take = [&](const std::string& name,
                        const ParameterEntry& entry) -> absl::StatusOr<const TensorEntry*> {
    const auto found = by_name.find(name);
    if (found == by_name.end()) return nullptr;
    const TensorEntry* tensor = found->second;
    by_name.erase(found);
    if (tensor->type != "F32") {
      return absl::FailedPreconditionError(
          fmt::format("the dtype of tensor {:?} must be F32, got {}", name, tensor->type));
    }
    if (tensor->shape == entry.shape) return tensor;
    return absl::FailedPreconditionError(fmt::format("the shape of tensor {:?} must be {}, got {}",
                                                     name, DescribeShape(entry.shape),
                                                     DescribeShape(tensor->shape)));
  };
  Placement placement;
  for (const ParameterEntry& entry : layout.entries) {
    auto weights = take(entry.name, entry);
    if (!weights.ok()) return weights.status();
    if (*weights == nullptr) {
      return absl::FailedPreconditionError(
          fmt::format("tensor {:?} of the model is missing", entry.name));
    }
    placement.weights.push_back(*weights);
    if (entry.kind == ParameterKind::kStatistic) continue;
    auto momentum = take(kMomentumPrefix + entry.name, entry);
    if (!momentum.ok()) return momentum.status();
    placement.momentum.push_back(*momentum);
  }
  if (!by_name.empty()) {
    return absl::FailedPreconditionError(
        fmt::format("tensor {:?} is not in the model", by_name.begin()->first));
  }
  return placement;
}

// Reads the part of the flat vector that begins at `offset`; entries without a tensor are zero.
absl::Status ReadPart(const std::string& path, TensorReader& file,
                      const store::ParameterLayout& layout,
                      const std::vector<const TensorEntry*>& tensors, size_t offset,
                      std::span<float> out) {
  std::fill(out.begin(), out.end(), 0.0f);
  for (size_t i = 0; i < tensors.size(); ++i) {
    const ParameterEntry& entry = layout.entries[i];
    const size_t first = std::max(entry.offset, offset);
    const size_t end = std::min(entry.offset + entry.size, offset + out.size());
    if (tensors[i] == nullptr || first >= end) continue;
    const std::span<float> values = out.subspan(first - offset, end - first);
    absl::Status status = file.Read(*tensors[i], (first - entry.offset) * sizeof(float),
                                    {reinterpret_cast<char*>(values.data()), values.size_bytes()});
    if (!status.ok()) return status;
    if (!train::AllFinite(values)) {
      return absl::DataLossError(
          fmt::format("{}: tensor {:?} is not finite", path, tensors[i]->name));
    }
  }
  return absl::OkStatus();
}

absl::Status LoadScriptOnce(const std::string& path,
                            const std::function<std::span<std::byte>(size_t bytes)>& allocate,
                            const Inspect& inspect, const OnProgress& progress) {
  TensorReader file(path, progress);
  const auto manifest = ManifestIn(path, file);
  if (!manifest.ok()) return manifest.status();
  const auto of_frozen = [&](const absl::Status& status) {
    return absl::Status(status.code(), fmt::format("{}: cannot load its frozen tensors: {}", path,
                                                   std::string(status.message())));
  };
  FileHeader all = file.contents()->header;
  uint64_t tensor_bytes = file.contents()->tensor_bytes;
  // Frozen tensors follow the others, at an offset that is aligned for any type.
  const uint64_t frozen_at = (tensor_bytes + 7) / 8 * 8;
  std::optional<TensorReader> frozen;
  if (!manifest->frozen.empty()) {
    frozen.emplace(FrozenPath(FolderOf(path), manifest->frozen), progress);
    if (!frozen->contents().ok()) return of_frozen(frozen->contents().status());
    for (TensorEntry tensor : frozen->contents()->header.tensors) {
      tensor.offset += frozen_at;
      all.tensors.push_back(std::move(tensor));
    }
    tensor_bytes = frozen_at + frozen->contents()->tensor_bytes;
  }
  const std::string header = EncodeFileHeader(all);
  const size_t size = header.size() + tensor_bytes;
  const std::span<std::byte> memory = allocate(size);
  if (memory.size() < size) {
    return absl::ResourceExhaustedError(
        fmt::format("{}: cannot allocate {} bytes to read it", path, size));
  }
  std::memcpy(memory.data(), header.data(), header.size());
  const std::span<char> tensors(reinterpret_cast<char*>(memory.data()) + header.size(),
                                tensor_bytes);
  absl::Status status = file.ReadAll(tensors, inspect);
  if (!status.ok() || !frozen) return status;
  status = frozen->ReadAll(tensors.subspan(frozen_at), inspect);
  return status.ok() ? status : of_frozen(status);
}

absl::StatusOr<Manifest> LoadOnce(const std::string& path, const store::ParameterLayout& layout,
                                  store::ParameterStore& store, const OnProgress& progress) {
  GRAPEVINE_CHECK(store.elements() == layout.size);
  TensorReader file(path, progress);
  auto manifest = ManifestIn(path, file);
  if (!manifest.ok()) return manifest;
  const auto placement = Match(file.contents()->header, layout);
  if (!placement.ok()) {
    return absl::FailedPreconditionError(
        fmt::format("{}: {}", path, std::string(placement.status().message())));
  }
  std::vector<float> values(store.ChunkElements(0));
  for (uint32_t chunk = 0; chunk < store.chunks(); ++chunk) {
    const std::span<float> part = std::span(values).first(store.ChunkElements(chunk));
    const size_t offset = store.ChunkOffset(chunk);
    auto status = ReadPart(path, file, layout, placement->weights, offset, part);
    if (!status.ok()) return status;
    store.LoadWeights(chunk, part);
    status = ReadPart(path, file, layout, placement->momentum, offset, part);
    if (!status.ok()) return status;
    store.LoadMomentum(chunk, part);
  }
  if (absl::Status status = file.Verify(); !status.ok()) return status;
  return manifest;
}

}  // namespace

absl::Status Write(const std::string& path, const Manifest& manifest,
                   const store::ParameterLayout& layout, const store::ParameterStore& store,
                   const OnProgress& progress) {
  GRAPEVINE_CHECK(store.elements() == layout.size);
  return WriteTensors(
      path, HeaderFor(manifest, layout),
      [&](const WritePiece& write) { return WriteStore(layout, store, write); }, progress);
}

absl::Status WriteScript(const std::string& path, const Manifest& manifest,
                         std::span<const std::byte> state, const OnProgress& progress) {
  auto contents = ContentsOf(state);
  if (!contents.ok()) return contents.status();
  contents->header.metadata.merge(EncodeManifest(manifest));
  return WriteTensors(
      path, contents->header,
      [&](const WritePiece& write) { return write(state.subspan(contents->tensors_at)); },
      progress);
}

absl::Status LoadScript(const std::string& path,
                        const std::function<std::span<std::byte>(size_t bytes)>& allocate,
                        const Inspect& inspect, const OnProgress& progress) {
  return RetryWhileUnavailable([&] { return LoadScriptOnce(path, allocate, inspect, progress); });
}

absl::StatusOr<Manifest> ReadManifest(const std::string& path) {
  return ManifestIn(path, TensorReader(path));
}

absl::Status CheckJob(const std::string& path, const std::string& job_uid) {
  const auto manifest = RetryWhileUnavailable([&] { return ReadManifest(path); });
  if (!manifest.ok() || manifest->job_uid == job_uid) return manifest.status();
  return absl::FailedPreconditionError(fmt::format("{}: its job's UID must be {}, got {:?}", path,
                                                   job_uid, Beginning(manifest->job_uid, 64)));
}

absl::StatusOr<Manifest> Load(const std::string& path, const store::ParameterLayout& layout,
                              store::ParameterStore& store, const OnProgress& progress) {
  return RetryWhileUnavailable([&] { return LoadOnce(path, layout, store, progress); });
}

}  // namespace grapevine::checkpoint
