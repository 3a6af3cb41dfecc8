#pragma once

#include <poll.h>

#include <functional>
#include <memory>
#include <optional>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/clock.h"
#include "worker/transport/frame_stream.h"
#include "worker/transport/transport.h"

namespace grapevine::transport {

// The frames of one peer. They begin on the gRPC stream on which the two ends have introduced
// themselves, and move to a socket, which takes a quarter of the time and CPU. The dialled end
// invites the other one to the socket. Each end that has it open sends StreamBegins over gRPC, and
// all later frames over the socket, so they keep their order.
//
// Nothing here blocks. Lives on the gossip thread.
class PeerStream {
 public:
  enum class State {
    kOnGrpc,    // there is no socket, or it did not open
    kMoving,    // the socket opens, or only one end has moved to it
    kOnSocket,  // both have
  };

  // `write` sends a frame over gRPC.
  explicit PeerStream(std::function<void(Frame)> write) : write_(std::move(write)) {}

  State state() const;
  void Invite(const Connection::Options& options);
  void Join(const Connection::Options& options, const Frame& invitation);
  // Handles StreamBegins. Unavailable if this end has given up opening the socket.
  absl::Status OnBegins();

  void Send(Frame frame);
  void Close();  // drops what waits
  // Frames that wait to be sent over the socket.
  size_t queued() const { return moved_ ? socket_->queued() : 0; }
  // nullopt unless frames are sent over the socket.
  std::optional<Duration> RoundTrip() const;

  // REQUIRES, for all below: not kOnGrpc.

  // For poll(), until the time that is returned with it.
  std::pair<pollfd, Time> Awaited(Time now) const;
  // Continues to open the socket, or to send and receive over it. `ready`: poll() has reported
  // something. Returns the next frame, if all of it has arrived. Unavailable once the peer is lost,
  // InvalidArgument if the bytes are not a frame.
  absl::StatusOr<std::optional<Frame>> Advance(bool ready);
  // Whether the socket is new, so that its loss may have a lasting cause.
  bool is_new(Time now) const { return now < deadline_; }

 private:
  void Open(std::unique_ptr<Connection> connection);

  const std::function<void(Frame)> write_;
  std::unique_ptr<FrameStream> socket_;
  Time deadline_;  // for its opening
  bool moved_ = false;
  bool peer_moved_ = false;
};

}  // namespace grapevine::transport
