#include "worker/builtin/dataset/cifar10.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "worker/builtin/dataset/cifar10_pickle.h"
#include "worker/builtin/dataset/file_set.h"
#include "worker/builtin/dataset/image_table.h"
#include "worker/builtin/dataset/input_file.h"

namespace grapevine::dataset {
namespace {

constexpr Shape kCifar10Shape = {3, 32, 32};
constexpr int32_t kCifar10Classes = 10;

absl::Status CheckLabel(const std::string& path, int64_t sample, uint8_t label) {
  if (label < kCifar10Classes) return absl::OkStatus();
  return absl::InvalidArgumentError(
      fmt::format("{}: the label of sample {} must be from 0 to {}, got {}", path, sample,
                  kCifar10Classes - 1, label));
}

absl::Status AddBinary(const std::string& path, int64_t samples, ByteImages& images) {
  constexpr int64_t kPiece = 256;  // records
  const size_t record = 1 + kCifar10Shape.elements();
  const size_t size = record * samples;
  auto file = OpenUnpacked(path, size);
  if (!file.ok()) return file.status();
  if ((*file)->size() != size) {
    return absl::InvalidArgumentError(
        fmt::format("{}: the size must be {} bytes ({} records of {}), got {}", path, size, samples,
                    record, (*file)->size()));
  }
  std::vector<uint8_t> piece;
  for (int64_t i = 0; i < samples; ++i) {
    const size_t in_piece = record * (i % kPiece);
    if (in_piece == 0) {
      piece.resize(record * std::min(kPiece, samples - i));
      if (auto status = (*file)->Read(record * i, piece); !status.ok()) return status;
    }
    const uint8_t label = piece[in_piece];
    if (auto status = CheckLabel(path, i, label); !status.ok()) return status;
    images.labels.push_back(label);
    images.pixels.push_back({file->get(), record * i + 1});
  }
  images.held.push_back(*std::move(file));
  return absl::OkStatus();
}

absl::Status AddPickle(const std::string& path, int64_t samples, ByteImages& images) {
  constexpr size_t kMostBytes = size_t{1} << 28;
  auto file = OpenUnpacked(path, kMostBytes);
  if (!file.ok()) return file.status();
  const auto invalid = [&](const std::string& fault) {
    return absl::InvalidArgumentError(fmt::format(
        "{}: {}; the binary version, cifar-10-binary.tar.gz, is also supported", path, fault));
  };
  if ((*file)->size() > kMostBytes) return invalid("too large for a CIFAR-10 file");
  std::vector<uint8_t> bytes((*file)->size());
  if (auto status = (*file)->Read(0, bytes); !status.ok()) return status;
  const auto pickled = ParseCifar10Pickle(bytes, kCifar10Shape.elements());
  if (!pickled.ok()) return invalid(std::string(pickled.status().message()));
  if (static_cast<int64_t>(pickled->labels.size()) != samples) {
    return invalid(
        fmt::format("the number of images must be {}, got {}", samples, pickled->labels.size()));
  }
  for (int64_t i = 0; i < samples; ++i) {
    if (auto status = CheckLabel(path, i, pickled->labels[i]); !status.ok()) return status;
    images.labels.push_back(pickled->labels[i]);
    images.pixels.push_back({file->get(), pickled->pixels + i * kCifar10Shape.elements()});
  }
  images.held.push_back(*std::move(file));
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<std::unique_ptr<const Dataset>> OpenCifar10(const std::string& folder,
                                                           int64_t samples_per_file) {
  constexpr std::array<std::string_view, 6> kBinary = {"data_batch_1.bin", "data_batch_2.bin",
                                                       "data_batch_3.bin", "data_batch_4.bin",
                                                       "data_batch_5.bin", "test_batch.bin"};
  constexpr std::array<std::string_view, 6> kPickled = {
      "data_batch_1", "data_batch_2", "data_batch_3", "data_batch_4", "data_batch_5", "test_batch"};
  auto* add = &AddBinary;
  auto paths = FindFiles(folder, kBinary);
  if (absl::IsNotFound(paths.status())) {
    if (auto pickled = FindFiles(folder, kPickled); !absl::IsNotFound(pickled.status())) {
      paths = std::move(pickled);
      add = &AddPickle;
    }
  }
  if (!paths.ok()) return paths.status();
  ByteImages train;
  ByteImages test;
  for (const std::string& path : *paths) {
    ByteImages& images = path == paths->back() ? test : train;
    if (auto status = add(path, samples_per_file, images); !status.ok()) return status;
  }
  return std::make_unique<ImageTable>(TableOptions{.shape = kCifar10Shape,
                                                   .classes = kCifar10Classes,
                                                   .mean = {0.4914, 0.4822, 0.4465},
                                                   .deviation = {0.2470, 0.2435, 0.2616},
                                                   .max_shift = 4},
                                      std::move(train), std::move(test));
}

}  // namespace grapevine::dataset
