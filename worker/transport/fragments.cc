#include "worker/transport/fragments.h"

#include <algorithm>
#include <cmath>
#include <memory>
#include <utility>

#include "fmt/format.h"

namespace grapevine::transport {

std::optional<Frame> Fragmenter::Next(Time now, Frame& frame) {
  recent_bytes_ *= std::exp(-ToSeconds(now - std::exchange(counted_at_, now)));
  size_t left = std::max(kLeastBytes, static_cast<size_t>(recent_bytes_ / 4));
  recent_bytes_ += static_cast<double>(std::min(left, frame.payload.size()));
  if (frame.payload.size() <= left) return std::nullopt;
  Frame fragment{.header = {.kind = wire::Kind::kFragment},
                 .payload = {.owner = frame.payload.owner}};
  for (auto& piece : frame.payload.pieces) {
    const size_t taken = std::min(left, piece.size());
    if (taken > 0) fragment.payload.pieces.push_back(piece.first(taken));
    piece = piece.subspan(taken);
    left -= taken;
  }
  return fragment;
}

absl::Status Defragmenter::Add(Frame& frame) {
  const bool is_fragment = frame.header.kind == wire::Kind::kFragment;
  if (!is_fragment && kept_.empty()) return absl::OkStatus();
  const size_t size = frame.payload.size();
  if (is_fragment && size < Fragmenter::kLeastBytes) {
    return absl::InvalidArgumentError(
        fmt::format("a fragment must be at least {} bytes, got {}", Fragmenter::kLeastBytes, size));
  }
  bytes_ += size;
  if (bytes_ > wire::kMaxPayloadBytes) {
    return absl::InvalidArgumentError(fmt::format(
        "a payload must be at most {} bytes, got {} in fragments", wire::kMaxPayloadBytes, bytes_));
  }
  kept_.push_back(std::exchange(frame.payload, {}));
  if (is_fragment) return absl::OkStatus();
  auto& pieces = frame.payload.pieces;
  for (const Payload& each : kept_)
    pieces.insert(pieces.end(), each.pieces.begin(), each.pieces.end());
  frame.payload.owner = std::make_shared<std::vector<Payload>>(std::exchange(kept_, {}));
  frame.header.payload_bytes = static_cast<uint32_t>(std::exchange(bytes_, 0));
  return absl::OkStatus();
}

}  // namespace grapevine::transport
