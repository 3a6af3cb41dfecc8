#include <zlib.h>

#include <algorithm>
#include <cmath>
#include <filesystem>
#include <fstream>
#include <vector>

#include "base/check.h"
#include "tests/fuzz/error_text.h"
#include "tests/fuzz/mutator.h"
#include "tests/fuzz/require.h"
#include "tests/fuzz/targets.h"
#include "worker/builtin/dataset/cifar10.h"
#include "worker/builtin/dataset/mnist.h"

namespace grapevine::fuzz {
namespace {

using dataset::Split;

constexpr char kFolder[] = "fuzzed_dataset";  // where the test is run
constexpr int kImages = 2;                    // of an IDX file
constexpr int kPixels = 28 * 28;
constexpr int kRecord = 1 + 3 * 32 * 32;

constexpr std::string_view kImageFileTokens[] = {std::string_view("\0\0\x08\x03", 4),
                                                 std::string_view("\0\0\x08\x01", 4),
                                                 std::string_view("\0\0\0\x02", 4),
                                                 std::string_view("\0\0\0\x1c", 4),
                                                 std::string_view("\0\x0f\x42\x41", 4),
                                                 "\xff\xff\xff\xff",
                                                 "\x1f\x8b\x08",
                                                 "\x0a"};

// An input is the letter of the data set, then each of its files behind its length in four bytes,
// the lowest first.
constexpr std::string_view kMnist[] = {"train-images-idx3-ubyte", "train-labels-idx1-ubyte",
                                       "t10k-images-idx3-ubyte", "t10k-labels-idx1-ubyte"};
constexpr std::string_view kCifar[] = {"data_batch_1.bin", "data_batch_2.bin", "data_batch_3.bin",
                                       "data_batch_4.bin", "data_batch_5.bin", "test_batch.bin"};

void Unpack(std::string_view input, std::span<const std::string_view> names) {
  std::filesystem::remove_all(kFolder);
  std::filesystem::create_directories(kFolder);
  for (const std::string_view name : names) {
    size_t length = 0;
    for (size_t i = 0; i < std::min<size_t>(4, input.size()); ++i) {
      length |= static_cast<size_t>(static_cast<unsigned char>(input[i])) << (8 * i);
    }
    input.remove_prefix(std::min<size_t>(4, input.size()));
    std::ofstream(std::filesystem::path(kFolder) / name, std::ios::binary)
        << input.substr(0, length);
    input.remove_prefix(std::min(length, input.size()));
  }
}

std::string Gzipped(const std::string& text) {
  z_stream stream = {};
  GRAPEVINE_CHECK(deflateInit2(&stream, 1, Z_DEFLATED, 15 + 16, 8, Z_DEFAULT_STRATEGY) == Z_OK);
  std::string packed(deflateBound(&stream, text.size()), '\0');
  stream.next_in = reinterpret_cast<Bytef*>(const_cast<char*>(text.data()));
  stream.avail_in = static_cast<uInt>(text.size());
  stream.next_out = reinterpret_cast<Bytef*>(packed.data());
  stream.avail_out = static_cast<uInt>(packed.size());
  GRAPEVINE_CHECK(deflate(&stream, Z_FINISH) == Z_STREAM_END);
  packed.resize(stream.total_out);
  deflateEnd(&stream);
  return packed;
}

std::string GoodFile(Mutator& mutator, bool mnist, size_t file) {
  const auto some = [&](size_t count, size_t end) {
    std::string bytes;
    for (size_t i = 0; i < count; ++i) bytes.push_back(static_cast<char>(mutator.Below(end)));
    return bytes;
  };
  if (!mnist) return some(1, 10) + std::string(kRecord - 1, '\x40');
  const bool images = file % 2 == 0;
  std::string bytes("\0\0\x08", 3);
  bytes += images ? '\x03' : '\x01';
  for (const int extent : {kImages, 28, 28}) {
    if (images || extent == kImages) bytes += std::string(3, '\0') + static_cast<char>(extent);
  }
  return bytes + (images ? std::string(kImages * kPixels, '\x40') : some(kImages, 10));
}

void ReadImages(const dataset::Dataset& data) {
  for (const Split split : {Split::kTrain, Split::kTest}) {
    Require(data.size(split) > 0, "a data set of nothing");
    std::vector<float> image(data.shape().elements());
    for (int64_t i = 0; i < data.size(split); ++i) {
      const auto check = [&](int32_t label) {
        Require(label >= 0 && label < data.classes(), "a label of no class");
        Require(std::ranges::all_of(image, [](float value) { return std::isfinite(value); }),
                "a pixel that is no number");
      };
      check(data.Get(split, i, image));
      if (split == Split::kTrain) check(data.GetAugmented(1, 2, i, image));
    }
  }
}

}  // namespace

void FuzzDataset(std::string_view input) {
  if (input.empty()) return;
  const bool mnist = input[0] == 'm';
  const std::span<const std::string_view> names =
      mnist ? std::span<const std::string_view>(kMnist) : kCifar;
  Unpack(input.substr(1), names);
  const auto data = mnist ? dataset::OpenMnist(kFolder) : dataset::OpenCifar10(kFolder, 1);
  std::filesystem::remove_all(kFolder);
  if (data.ok()) return ReadImages(**data);
  const std::string message(data.status().message());
  Require(absl::IsInvalidArgument(data.status()), "an error of another kind");
  Require(std::ranges::any_of(names, [&](auto name) { return message.contains(name); }),
          "an error that names no file");
  RequireErrorText(message, 1000);
}

std::string MakeDataset(uint64_t number) {
  Mutator mutator(number, kImageFileTokens);
  const bool mnist = mutator.OneIn(2);
  const size_t files = mnist ? std::size(kMnist) : std::size(kCifar);
  const size_t broken = number < 4 ? files : mutator.Below(files);
  std::string input(1, mnist ? 'm' : 'c');
  for (size_t i = 0; i < files; ++i) {
    std::string file = GoodFile(mutator, mnist, i);
    const bool packed = mutator.OneIn(3);
    // Most of what matters is in front.
    if (i == broken && mutator.OneIn(2)) {
      const size_t front = std::min<size_t>(file.size(), 20);
      file = mutator.Bytes(file.substr(0, front), file) + file.substr(front);
    } else if (i == broken && !packed) {
      file = mutator.Bytes(file, file);
    }
    if (packed) file = Gzipped(file);
    if (i == broken && packed && mutator.OneIn(2)) file = mutator.Bytes(file, file);
    for (size_t byte = 0; byte < 4; ++byte) {
      input.push_back(static_cast<char>(file.size() >> (8 * byte)));
    }
    input += file;
  }
  return input;
}

}  // namespace grapevine::fuzz
