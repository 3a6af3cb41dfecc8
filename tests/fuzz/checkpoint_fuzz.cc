#include <filesystem>
#include <fstream>
#include <iterator>

#include "tests/fuzz/error_text.h"
#include "tests/fuzz/mutator.h"
#include "tests/fuzz/require.h"
#include "tests/fuzz/targets.h"
#include "tests/read_file.h"
#include "worker/checkpoint/checkpoint.h"
#include "worker/checkpoint/safetensors.h"
#include "worker/store/host_store.h"

namespace grapevine::fuzz {
namespace {

using checkpoint::Manifest;
using nlohmann::json;
using store::ParameterKind;

constexpr char kFile[] = "fuzzed.safetensors";  // where the test is run

constexpr std::string_view kCheckpointTokens[] = {"__metadata__",
                                                  "dtype",
                                                  "shape",
                                                  "data_offsets",
                                                  "F32",
                                                  "F16",
                                                  "format",
                                                  "jobUid",
                                                  "layoutHash",
                                                  "progress",
                                                  "a.weight",
                                                  "b.bias",
                                                  "momentum.a.weight",
                                                  "{}",
                                                  R"({"samples":1,"dataEpoch":0,"done":[[0,1,2]]})",
                                                  "0123456789abcdef"};

const store::ParameterLayout& Layout() {
  static const store::ParameterLayout kLayout =
      store::MakeParameterLayout({{"a.weight", {2, 3}, ParameterKind::kWeight},
                                  {"b.bias", {3}, ParameterKind::kUndecayed},
                                  {"c.mean", {2}, ParameterKind::kStatistic}});
  return kLayout;
}

// Of a good checkpoint, written as production does.
std::string Seed() {
  store::HostStore store(Layout().size, 4);
  const Manifest manifest{.job_uid = "job-1",
                          .layout_hash = Layout().hash,
                          .samples = 320,
                          .data_epoch = 1,
                          .done = {{1, 0, 2}, {1, 4, 5}}};
  Require(checkpoint::Write(kFile, manifest, Layout(), store).ok(), "no room for a checkpoint");
  std::string bytes = ReadFile(kFile);
  std::filesystem::remove(kFile);
  return bytes;
}

void CheckFileError(const absl::Status& status) {
  const std::string message(status.message());
  Require(message.contains(kFile), "an error that names no file");
  RequireErrorText(message, 2000);
}

std::vector<float> Weights(const store::ParameterStore& store) {
  std::vector<float> weights;
  for (uint32_t chunk = 0; chunk < store.chunks(); ++chunk) {
    std::vector<float> part(store.ChunkElements(chunk));
    store.Snapshot(chunk, part);
    weights.insert(weights.end(), part.begin(), part.end());
  }
  return weights;
}

}  // namespace

void FuzzCheckpoint(std::string_view input) {
  std::ofstream(kFile, std::ios::binary | std::ios::trunc) << input;
  const auto manifest = checkpoint::ReadManifest(kFile);
  store::HostStore store(Layout().size, 4);
  const std::vector<float> before = Weights(store);
  const auto loaded = checkpoint::Load(kFile, Layout(), store);
  std::filesystem::remove(kFile);
  if (!manifest.ok()) {
    Require(absl::IsInvalidArgument(manifest.status()), "an error of another kind");
    Require(!loaded.ok() && loaded.status() == manifest.status(), "loaded all the same");
    CheckFileError(manifest.status());
  }
  if (!loaded.ok()) {
    // Checksums can be compared only after the tensors are read.
    Require(absl::IsDataLoss(loaded.status()) || Weights(store) == before, "a part was loaded");
    return CheckFileError(loaded.status());
  }
  Require(*loaded == *manifest, "another manifest");
  Require(loaded->samples >= 0 && loaded->data_epoch >= 0, "progress below zero");
  for (const api::BatchRange& range : loaded->done) {
    Require(range.data_epoch >= loaded->data_epoch && range.first_batch >= 0 &&
                range.first_batch < range.end_batch,
            "a range of nothing");
  }
  Require(checkpoint::Write(kFile, *loaded, Layout(), store).ok(), "it cannot be written again");
  const auto again = checkpoint::ReadManifest(kFile);
  std::filesystem::remove(kFile);
  Require(again.ok() && *again == *loaded, "written again it is another");
}

std::string MakeCheckpoint(uint64_t number) {
  Mutator mutator(number, kCheckpointTokens);
  static const std::string kSeed = Seed();
  if (number == 0) return kSeed;
  size_t length = 0;
  for (size_t i = 0; i < checkpoint::kLengthBytes; ++i) {
    length |= static_cast<size_t>(static_cast<unsigned char>(kSeed[i])) << (8 * i);
  }
  const size_t end = checkpoint::kLengthBytes + length;
  json header = json::parse(kSeed.substr(checkpoint::kLengthBytes, length));
  json& metadata = header["__metadata__"];
  switch (mutator.Below(4)) {
    case 0:
      header = mutator.Json(header);
      break;
    case 1:
      metadata["progress"] =
          mutator.Json(json::parse(metadata["progress"].get<std::string>())).dump();
      break;
    case 2: {
      const auto tensor =
          std::next(header.begin(), static_cast<ptrdiff_t>(mutator.Below(header.size())));
      *tensor = mutator.Json(*tensor);
      break;
    }
    case 3:
      return mutator.Bytes(kSeed, kSeed);
  }
  std::string text = header.dump();
  if (mutator.OneIn(8)) text = mutator.Bytes(text, kSeed);
  std::string bytes;
  for (size_t i = 0; i < checkpoint::kLengthBytes; ++i) {
    bytes.push_back(static_cast<char>(text.size() >> (8 * i)));
  }
  return bytes + text + kSeed.substr(end);
}

}  // namespace grapevine::fuzz
