#pragma once

#include <cstddef>
#include <optional>
#include <vector>

#include "absl/status/status.h"
#include "base/clock.h"
#include "worker/transport/transport.h"

namespace grapevine::transport {

// gRPC shows nothing of a message until all of it has arrived, and its keepalive waits behind it.
// On a slow link a long frame would look like silence. So the beginning of its payload is sent in
// Fragments, and the frame follows with the rest.

// Limits each message to a share of what the link has taken in the last second. On a busy, fast
// link that is more than any frame. Thread-compatible.
class Fragmenter {
 public:
  static constexpr size_t kLeastBytes = 16 << 10;

  // Call it when the last message is written. Takes a Fragment off the beginning of `frame`, or
  // returns nullopt if the frame is to be sent as it is now.
  std::optional<Frame> Next(Time now, Frame& frame);

 private:
  double recent_bytes_ = 0;
  Time counted_at_{};
};

// Joins them again. Thread-compatible.
class Defragmenter {
 public:
  // Keeps the payload of a Fragment. Any other frame gets the kept ones before its own payload.
  // InvalidArgument if the payload becomes too long, or a Fragment is too short.
  absl::Status Add(Frame& frame);

 private:
  std::vector<Payload> kept_;
  size_t bytes_ = 0;
};

}  // namespace grapevine::transport
