#include "worker/checkpoint/finite_check.h"

#include <fmt/format.h>

#include <algorithm>
#include <compare>
#include <cstdint>
#include <cstring>
#include <limits>
#include <ranges>

#include "base/shared_mapping.h"
#include "base/text.h"
#include "worker/checkpoint/checkpoint.h"
#include "worker/checkpoint/file.h"

namespace grapevine::checkpoint {
namespace {

constexpr size_t kLongestName = 200;       // bytes of a tensor's name
constexpr size_t kCheckedBytes = 1 << 20;  // at a time

// Without its sign, a NaN has larger bits than infinity, and a finite number has smaller ones.
template <typename Bits>
std::strong_ordering CompareLargest(std::span<const std::byte> values, Bits infinity) {
  Bits largest = 0;
  for (size_t i = 0; i < values.size() / sizeof(Bits); ++i) {
    Bits bits;
    std::memcpy(&bits, values.data() + i * sizeof bits, sizeof bits);
    largest = std::max<Bits>(largest, bits & (std::numeric_limits<Bits>::max() >> 1));
  }
  return largest <=> infinity;
}

std::strong_ordering CompareWithInfinity(const std::string& type,
                                         std::span<const std::byte> values) {
  if (type == "F32") return CompareLargest<uint32_t>(values, 0x7f800000);
  if (type == "F64") return CompareLargest<uint64_t>(values, 0x7ff0000000000000);
  if (type == "F16") return CompareLargest<uint16_t>(values, 0x7c00);
  if (type == "BF16") return CompareLargest<uint16_t>(values, 0x7f80);
  return std::strong_ordering::less;
}

}  // namespace

FiniteCheck::FiniteCheck(const store::ParameterLayout& layout) {
  for (const store::ParameterEntry& entry : layout.entries) {
    averaged_.insert({entry.name, kMomentumPrefix + entry.name});
  }
}

FiniteCheck::Allowed FiniteCheck::AllowedIn(const TensorEntry& tensor) const {
  const std::string& name = tensor.name;
  if (averaged_.contains(name) || name.starts_with("optimizer_weights.masters.")) {
    return Allowed::kOnlyFinite;
  }
  if (name.starts_with("optimizers.") && name.contains(".state.")) {
    const bool single = std::ranges::all_of(tensor.shape, [](int64_t size) { return size == 1; });
    return single && !name.ends_with("_sq") ? Allowed::kInfinities : Allowed::kOnlyFinite;
  }
  return Allowed::kAnything;
}

absl::Status FiniteCheck::OfValues(const TensorEntry& tensor,
                                   std::span<const std::byte> values) const {
  const Allowed allowed = AllowedIn(tensor);
  if (allowed == Allowed::kAnything) return absl::OkStatus();
  const std::strong_ordering order = CompareWithInfinity(tensor.type, values);
  if (allowed == Allowed::kInfinities ? std::is_lteq(order) : std::is_lt(order)) {
    return absl::OkStatus();
  }
  return absl::DataLossError(
      fmt::format("tensor {:?} is not finite", Beginning(tensor.name, kLongestName)));
}

absl::Status FiniteCheck::OfState(std::span<const std::byte> state) const {
  const auto contents = ContentsOf(state);
  if (!contents.ok()) return absl::OkStatus();
  for (const TensorEntry& tensor : contents->header.tensors) {
    const auto values = state.subspan(contents->tensors_at + tensor.offset, tensor.bytes);
    for (const std::span<const std::byte> piece : values | std::views::chunk(kCheckedBytes)) {
      if (auto status = OfValues(tensor, piece); !status.ok()) return status;
      DropPages(piece);
    }
  }
  return absl::OkStatus();
}

}  // namespace grapevine::checkpoint
