#include "worker/transport/frame_stream.h"

#include <algorithm>
#include <span>

namespace grapevine::transport {
namespace {

// A payload of up to so many bytes shares its header's TLS record. Each record adds 22 bytes, and
// the chunks of a thin link have under 1,000.
constexpr size_t kMostCopied = 4096;

}  // namespace

void FrameStream::Send(Frame frame) {
  frame.header.payload_bytes = static_cast<uint32_t>(frame.payload.size());
  Outgoing& next = queue_.emplace_back(wire::EncodeHeader(frame.header), std::move(frame.payload));
  if (next.payload.size() <= kMostCopied) {
    for (const auto& piece : next.payload.pieces) {
      next.beginning.insert(next.beginning.end(), piece.begin(), piece.end());
    }
    next.payload = {};
  }
  if (queue_.size() == 1) Flush();
}

void FrameStream::Flush() {
  // Sends one part of the first frame, which starts `begin` bytes into it. Returns whether all of
  // the part is sent.
  const auto send = [this](std::span<const std::byte> part, size_t begin, bool more_follows) {
    if (sent_ < begin + part.size()) {
      sent_ += connection_->Send(part.subspan(sent_ - begin), more_follows);
    }
    return sent_ >= begin + part.size();
  };
  while (!queue_.empty()) {
    const Outgoing& first = queue_.front();
    if (!send(first.beginning, 0, first.payload.size() > 0)) return;
    size_t begin = first.beginning.size();
    for (const auto& piece : first.payload.pieces) {
      if (!send(piece, begin, false)) return;
      begin += piece.size();
    }
    queue_.pop_front();
    sent_ = 0;
  }
}

size_t FrameStream::HeaderBytes() const {
  return received_ == 0 ? wire::kLeastHeaderBytes
                        : wire::HeaderBytes(static_cast<wire::Kind>(header_[0]));
}

absl::StatusOr<std::optional<Frame>> FrameStream::Receive() {
  may_have_more_ = false;
  while (true) {
    const size_t header_bytes = HeaderBytes();
    const bool in_header = received_ < header_bytes;
    const size_t due = in_header ? header_bytes : header_bytes + coming_.payload_bytes;
    std::byte* const to =
        in_header ? header_.data() + received_ : payload_.get() + received_ - header_bytes;
    if (received_ < due) {
      const size_t received = connection_->Receive({to, due - received_});
      if (received == 0) break;
      received_ += received;
      if (received_ < std::max(due, HeaderBytes())) continue;
    }
    if (in_header) {
      auto header = wire::DecodeHeader(header_);
      if (!header.ok()) return header.status();
      coming_ = *header;
      payload_ = std::make_shared_for_overwrite<std::byte[]>(coming_.payload_bytes);
      continue;
    }
    may_have_more_ = true;
    received_ = 0;
    Frame frame{.header = coming_};
    if (coming_.payload_bytes > 0) {
      frame.payload.pieces = {{payload_.get(), coming_.payload_bytes}};
      frame.payload.owner = std::exchange(payload_, nullptr);
    }
    return frame;
  }
  if (connection_->Advance() == Connection::State::kBroken) {
    return absl::UnavailableError("the peer closed the connection");
  }
  return std::nullopt;
}

}  // namespace grapevine::transport
