#include "worker/builtin/dataset/mnist.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <memory>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "boost/endian/conversion.hpp"
#include "worker/builtin/dataset/file_set.h"
#include "worker/builtin/dataset/image_table.h"
#include "worker/builtin/dataset/input_file.h"

namespace grapevine::dataset {
namespace {

constexpr Shape kMnistShape = {1, 28, 28};
constexpr uint32_t kMnistClasses = 10;
constexpr uint32_t kImagesMagic = 0x803;  // unsigned bytes, 3 dimensions
constexpr uint32_t kLabelsMagic = 0x801;
constexpr uint32_t kMaxSamples = 1'000'000;

struct IdxFile {
  std::string path;
  uint32_t count = 0;
  size_t header = 0;  // in bytes
  std::shared_ptr<const Bytes> bytes;
};

// `extents` are those after the first dimension, which is the count.
absl::StatusOr<IdxFile> ReadIdx(const std::string& path, uint32_t magic,
                                const std::vector<uint32_t>& extents) {
  IdxFile idx{.path = path};
  idx.header = 4 * (2 + extents.size());
  size_t sample = 1;
  for (uint32_t extent : extents) sample *= extent;
  auto file = OpenUnpacked(path, idx.header + sample * kMaxSamples);
  if (!file.ok()) return file.status();
  idx.bytes = *std::move(file);
  const size_t size = idx.bytes->size();
  const auto invalid = [&](const std::string& what) {
    return absl::InvalidArgumentError(fmt::format("{}: {}", idx.path, what));
  };
  if (size < idx.header) {
    return invalid(
        fmt::format("the size must be at least {} bytes for the header, got {}", idx.header, size));
  }
  std::vector<uint8_t> header(idx.header);
  if (auto status = idx.bytes->Read(0, header); !status.ok()) return status;
  if (boost::endian::load_big_u32(&header[0]) != magic) {
    return invalid(fmt::format(
        "the magic number must be {:#010x} (IDX, unsigned bytes, {} dimensions), got {:#010x}",
        magic, 1 + extents.size(), boost::endian::load_big_u32(&header[0])));
  }
  idx.count = boost::endian::load_big_u32(&header[4]);
  if (idx.count == 0 || idx.count > kMaxSamples) {
    return invalid(
        fmt::format("the number of samples must be from 1 to {}, got {}", kMaxSamples, idx.count));
  }
  for (size_t i = 0; i < extents.size(); ++i) {
    const uint32_t found = boost::endian::load_big_u32(&header[8 + 4 * i]);
    if (found != extents[i]) {
      return invalid(fmt::format("dimension {} must be {}, got {}", i + 1, extents[i], found));
    }
  }
  if (size != idx.header + sample * idx.count) {
    return invalid(fmt::format("the size must be {} bytes for the {} samples in its header, got {}",
                               idx.header + sample * idx.count, idx.count, size));
  }
  return idx;
}

absl::StatusOr<ByteImages> ReadSplit(const std::string& images_path,
                                     const std::string& labels_path) {
  auto images = ReadIdx(
      images_path, kImagesMagic,
      {static_cast<uint32_t>(kMnistShape.height), static_cast<uint32_t>(kMnistShape.width)});
  if (!images.ok()) return images.status();
  auto labels = ReadIdx(labels_path, kLabelsMagic, {});
  if (!labels.ok()) return labels.status();
  if (images->count != labels->count) {
    return absl::InvalidArgumentError(
        fmt::format("{}: the number of labels must be {}, one per image in {}, got {}",
                    labels->path, images->count, images->path, labels->count));
  }
  std::vector<uint8_t> values(labels->count);
  if (auto status = labels->bytes->Read(labels->header, values); !status.ok()) return status;
  const auto bad = std::find_if(values.begin(), values.end(),
                                [](uint8_t label) { return label >= kMnistClasses; });
  if (bad != values.end()) {
    return absl::InvalidArgumentError(
        fmt::format("{}: the label of sample {} must be from 0 to {}, got {}", labels->path,
                    bad - values.begin(), kMnistClasses - 1, *bad));
  }
  return InOrder(std::move(images->bytes), images->header, kMnistShape.elements(),
                 std::move(values));
}

}  // namespace

absl::StatusOr<std::unique_ptr<const Dataset>> OpenMnist(const std::string& folder) {
  constexpr std::array<std::string_view, 4> kFiles = {
      "train-images-idx3-ubyte", "train-labels-idx1-ubyte", "t10k-images-idx3-ubyte",
      "t10k-labels-idx1-ubyte"};
  const auto paths = FindFiles(folder, kFiles);
  if (!paths.ok()) return paths.status();
  auto train = ReadSplit((*paths)[0], (*paths)[1]);
  if (!train.ok()) return train.status();
  auto test = ReadSplit((*paths)[2], (*paths)[3]);
  if (!test.ok()) return test.status();
  return std::make_unique<ImageTable>(
      TableOptions{
          .shape = kMnistShape, .classes = kMnistClasses, .mean = {0.1307}, .deviation = {0.3081}},
      *std::move(train), *std::move(test));
}

}  // namespace grapevine::dataset
