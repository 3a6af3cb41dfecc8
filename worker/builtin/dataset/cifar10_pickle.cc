#include "worker/builtin/dataset/cifar10_pickle.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <string_view>

#include "absl/status/status.h"

namespace grapevine::dataset {
namespace {

// The opcodes that the parser treats specially, named as in Python's pickletools.
enum Opcode : uint8_t {
  kMark = '(',
  kAppend = 'a',
  kAppends = 'e',
  kEmptyList = ']',
  kBinInt = 'J',
  kBinInt1 = 'K',
  kBinInt2 = 'M',
  kBinPut = 'q',
  kLongBinPut = 'r',
  kGlobal = 'c',
  kNewTrue = 0x88,
};

// The format of the argument after an opcode.
struct Form {
  size_t number = 0;  // bytes of a number, little-endian
  bool text = false;  // the number is the length of a text
  int lines = 0;      // or this many lines
};

std::optional<Form> FormOf(uint8_t opcode) {
  constexpr std::string_view kBare = "()]}aesutRbN.\x81\x85\x86\x87\x88\x89\x93\x94";
  constexpr std::string_view kByte = "Kqh\x80";
  constexpr std::string_view kFourBytes = "Jrj";
  constexpr std::string_view kShortText = "UC\x8c";
  constexpr std::string_view kLongText = "TBX";
  const auto in = [&](std::string_view opcodes) {
    return opcodes.contains(static_cast<char>(opcode));
  };
  if (in(kBare)) return Form{};
  if (in(kByte)) return Form{.number = 1};
  if (opcode == kBinInt2) return Form{.number = 2};
  if (in(kFourBytes)) return Form{.number = 4};
  if (opcode == 0x95) return Form{.number = 8};  // FRAME
  if (in(kShortText)) return Form{.number = 1, .text = true};
  if (in(kLongText)) return Form{.number = 4, .text = true};
  if (opcode == kGlobal) return Form{.lines = 2};
  return std::nullopt;
}

struct Value {
  uint8_t opcode = 0;
  uint64_t number = 0;
  std::span<const uint8_t> text;

  bool IsText(std::string_view wanted) const {
    return std::ranges::equal(text, wanted, {}, {}, [](char c) { return static_cast<uint8_t>(c); });
  }
  bool IsNumber() const { return opcode == kBinInt || opcode == kBinInt1 || opcode == kBinInt2; }
  bool IsPartOfList() const {
    return opcode == kMark || opcode == kAppend || opcode == kAppends || opcode == kEmptyList ||
           opcode == kBinPut || opcode == kLongBinPut;
  }
};

// Removes the next value from the front of `rest`; nullopt if it is cut short or of another kind.
std::optional<Value> Next(std::span<const uint8_t>& rest) {
  if (rest.empty()) return std::nullopt;
  Value value{.opcode = rest[0]};
  rest = rest.subspan(1);
  const std::optional<Form> form = FormOf(value.opcode);
  if (!form || rest.size() < form->number) return std::nullopt;
  for (size_t i = 0; i < form->number; ++i) value.number |= uint64_t{rest[i]} << (8 * i);
  rest = rest.subspan(form->number);
  if (form->text) {
    if (rest.size() < value.number) return std::nullopt;
    value.text = rest.first(value.number);
    rest = rest.subspan(value.number);
  }
  for (int i = 0; i < form->lines; ++i) {
    const auto end = std::ranges::find(rest, '\n');
    if (end == rest.end()) return std::nullopt;
    rest = rest.subspan(end - rest.begin() + 1);
  }
  return value;
}

}  // namespace

absl::StatusOr<PickledImages> ParseCifar10Pickle(std::span<const uint8_t> bytes, size_t elements) {
  enum { kNothing, kLabels, kPixels } behind = kNothing;
  PickledImages images;
  std::span<const uint8_t> pixels, rest = bytes;
  bool by_column = false;
  while (images.labels.empty() || behind == kLabels || pixels.empty()) {
    const size_t at = bytes.size() - rest.size();
    const std::optional<Value> value = Next(rest);
    if (!value || value->opcode == '.') {
      return absl::InvalidArgumentError(
          fmt::format("not a file of CIFAR-10's Python version: unexpected data at byte {}", at));
    }
    if (behind == kLabels && value->IsNumber()) {
      images.labels.push_back(static_cast<uint8_t>(std::min<uint64_t>(value->number, 255)));
    } else if (behind == kLabels && !value->IsPartOfList()) {
      behind = kNothing;
    }
    if (behind == kPixels && value->text.size() >= elements) {
      pixels = value->text;
      behind = kNothing;
    }
    if (behind == kPixels) by_column = value->opcode == kNewTrue;
    if (behind == kNothing && value->IsText("labels")) behind = kLabels;
    if (behind == kNothing && value->IsText("data")) behind = kPixels;
  }
  if (by_column)
    return absl::InvalidArgumentError("pixels must be in row-major order, got column-major");
  if (pixels.size() != images.labels.size() * elements) {
    return absl::InvalidArgumentError(
        fmt::format("the pixels must take {} bytes for {} labels, got {}",
                    images.labels.size() * elements, images.labels.size(), pixels.size()));
  }
  images.pixels = pixels.data() - bytes.data();
  return images;
}

}  // namespace grapevine::dataset
