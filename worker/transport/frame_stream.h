#pragma once

#include <poll.h>

#include <array>
#include <cstddef>
#include <deque>
#include <memory>
#include <optional>
#include <utility>

#include "absl/status/statusor.h"
#include "worker/transport/connection.h"
#include "worker/transport/transport.h"

namespace grapevine::transport {

// Sends and receives frames over a connection, each as a header followed by the payload.
//
// Nothing here blocks. Lives on one thread.
class FrameStream {
 public:
  explicit FrameStream(std::unique_ptr<Connection> connection)
      : connection_(std::move(connection)) {}

  // Continues to open the connection. Returns its state.
  Connection::State Advance() { return connection_->Advance(); }

  // REQUIRES, for all below: the connection has been open.

  // Sends what it can at once; Flush sends the rest.
  void Send(Frame frame);
  void Flush();
  size_t queued() const { return queue_.size(); }
  Duration RoundTrip() const { return connection_->RoundTrip(); }

  // The next frame, if all of it has arrived. Unavailable once the connection is broken,
  // InvalidArgument if the bytes are not a frame; after either the stream is unusable.
  absl::StatusOr<std::optional<Frame>> Receive();
  // Whether the next frame may be here already although poll() reports nothing: TLS may have read
  // more from the socket than was asked for.
  bool may_have_more() const { return may_have_more_; }

  // For poll(): until queued frames can be sent or, if `receiving`, bytes arrive.
  pollfd Awaited(bool receiving) const {
    return connection_->Awaited({.sending = !queue_.empty(), .receiving = receiving});
  }

 private:
  // Of the next frame; the least until its kind is here.
  size_t HeaderBytes() const;

  struct Outgoing {
    absl::InlinedVector<std::byte, wire::kMostHeaderBytes>
        beginning;  // the header, and a short payload
    Payload payload;
  };

  const std::unique_ptr<Connection> connection_;
  std::deque<Outgoing> queue_;
  size_t sent_ = 0;  // bytes of the first one

  std::array<std::byte, wire::kMostHeaderBytes> header_{};
  size_t received_ = 0;  // bytes of the next one, header and payload
  wire::Header coming_;
  std::shared_ptr<std::byte[]> payload_;
  bool may_have_more_ = true;
};

}  // namespace grapevine::transport
