#include "worker/wire/message.h"

#include <bit>
#include <cstring>

#include "absl/status/status.h"
#include "fmt/format.h"

namespace grapevine::wire {
namespace {

static_assert(std::endian::native == std::endian::little,
              "weights travel as they lie in memory, which must be little-endian");

// The bits of a header's second byte.
constexpr int kEncoding = 0x0f, kMomentum = 0x10, kInParts = 0x20, kLast = 0x40, kLeaves = 0x80;

template <typename T>
void Put(std::span<std::byte> out, size_t at, T value) {
  std::memcpy(out.data() + at, &value, sizeof value);
}

template <typename T>
T Get(std::span<const std::byte> bytes, size_t at) {
  T value;
  std::memcpy(&value, bytes.data() + at, sizeof value);
  return value;
}

}  // namespace

absl::InlinedVector<std::byte, kMostHeaderBytes> EncodeHeader(const Header& header) {
  absl::InlinedVector<std::byte, kMostHeaderBytes> out(kMostHeaderBytes);
  Put(out, 0, static_cast<uint8_t>(header.kind));
  Put(out, 1,
      static_cast<uint8_t>(static_cast<int>(header.encoding) | (header.momentum ? kMomentum : 0) |
                           (header.in_parts ? kInParts : 0) | (header.last ? kLast : 0) |
                           (header.leaves ? kLeaves : 0)));
  Put(out, 2, header.members);
  Put(out, 4, header.chunk);
  Put(out, 8, header.exchange.active);
  Put(out, 16, header.exchange.counter);
  Put(out, 24, header.payload_bytes);
  Put(out, 28, header.crc32c);
  Put(out, 32, header.chunk_elements);
  Put(out, 36, header.script_chunks);
  Put(out, 40, header.initial_digest);
  Put(out, 44, header.passed_step);
  Put(out, 48, header.edited_step);
  out.resize(HeaderBytes(header.kind));
  return out;
}

absl::StatusOr<Header> DecodeHeader(std::span<const std::byte> bytes) {
  const uint8_t kind = bytes.empty() ? 0 : Get<uint8_t>(bytes, 0);
  const size_t size = HeaderBytes(static_cast<Kind>(kind));
  if (bytes.size() < size) {
    return absl::InvalidArgumentError(
        fmt::format("a header must be {} bytes, got {}", size, bytes.size()));
  }
  if (kind < static_cast<uint8_t>(Kind::kOffer) || kind > static_cast<uint8_t>(Kind::kProgress)) {
    return absl::InvalidArgumentError(fmt::format("unknown kind of message: {}", kind));
  }
  const auto bits = Get<uint8_t>(bytes, 1);
  const int encoding = bits & kEncoding;
  if (encoding > static_cast<uint8_t>(Encoding::kDelta3)) {
    return absl::InvalidArgumentError(fmt::format("unknown encoding: {}", encoding));
  }
  const auto members = Get<uint16_t>(bytes, 2);
  const bool averages_all =
      kind == static_cast<uint8_t>(Kind::kSum) || kind == static_cast<uint8_t>(Kind::kMean);
  if ((members != 0) != averages_all) {
    return absl::InvalidArgumentError(
        fmt::format("invalid member count {} in a message of kind {}", members, kind));
  }
  const bool opens = size == kMostHeaderBytes;
  const Header header{
      .kind = static_cast<Kind>(kind),
      .encoding = static_cast<Encoding>(encoding),
      .members = members,
      .chunk = Get<uint32_t>(bytes, 4),
      .exchange = {.active = Get<uint64_t>(bytes, 8), .counter = Get<uint64_t>(bytes, 16)},
      .payload_bytes = Get<uint32_t>(bytes, 24),
      .crc32c = Get<uint32_t>(bytes, 28),
      .chunk_elements = opens ? Get<uint32_t>(bytes, 32) : 0,
      .script_chunks = opens ? Get<uint32_t>(bytes, 36) : 0,
      .initial_digest = opens ? Get<uint32_t>(bytes, 40) : 0,
      .passed_step = opens ? Get<uint32_t>(bytes, 44) : 0,
      .edited_step = opens ? Get<uint32_t>(bytes, 48) : 0,
      .momentum = (bits & kMomentum) != 0,
      .in_parts = (bits & kInParts) != 0,
      .last = (bits & kLast) != 0,
      .leaves = (bits & kLeaves) != 0};
  if (header.payload_bytes > kMaxPayloadBytes) {
    return absl::InvalidArgumentError(fmt::format("a payload must be at most {} bytes, got {}",
                                                  kMaxPayloadBytes, header.payload_bytes));
  }
  return header;
}

}  // namespace grapevine::wire
