#include "worker/transport/grpc/peer_stream.h"

#include <string>

#include "worker/transport/text_frame.h"

namespace grapevine::transport {
namespace {

constexpr Duration kSocketTimeout = 5s;
// How often to check a socket that is opening.
constexpr Duration kLookAgain = 5ms;

}  // namespace

PeerStream::State PeerStream::state() const {
  if (socket_ == nullptr) return State::kOnGrpc;
  return moved_ && peer_moved_ ? State::kOnSocket : State::kMoving;
}

void PeerStream::Open(std::unique_ptr<Connection> connection) {
  if (connection == nullptr) return;
  socket_ = std::make_unique<FrameStream>(std::move(connection));
  deadline_ = std::chrono::steady_clock::now() + kSocketTimeout;
}

void PeerStream::Invite(const Connection::Options& options) {
  std::string invitation;
  Open(Connection::Invite(options, invitation));
  if (socket_ != nullptr) write_(TextFrame(wire::Kind::kStreamInvitation, std::move(invitation)));
}

void PeerStream::Join(const Connection::Options& options, const Frame& invitation) {
  const std::optional<std::string> text = TextOf(invitation);
  if (text && socket_ == nullptr) Open(Connection::Join(options, *text));
}

absl::Status PeerStream::OnBegins() {
  if (socket_ == nullptr) return absl::UnavailableError("its data connection did not open");
  peer_moved_ = true;
  return absl::OkStatus();
}

void PeerStream::Send(Frame frame) {
  if (moved_) {
    socket_->Send(std::move(frame));
  } else {
    write_(std::move(frame));
  }
}

void PeerStream::Close() {
  socket_.reset();
  moved_ = peer_moved_ = false;
}

std::optional<Duration> PeerStream::RoundTrip() const {
  if (!moved_) return std::nullopt;
  return socket_->RoundTrip();
}

std::pair<pollfd, Time> PeerStream::Awaited(Time now) const {
  Time until = Time::max();
  if (!moved_) until = now + kLookAgain;
  if (state() == State::kOnSocket && socket_->may_have_more()) until = now;
  return {socket_->Awaited(/*receiving=*/peer_moved_), until};
}

absl::StatusOr<std::optional<Frame>> PeerStream::Advance(bool ready) {
  if (!moved_) {
    const Connection::State state = socket_->Advance();
    if (state == Connection::State::kOpen) {
      write_({.header = {.kind = wire::Kind::kStreamBegins}, .payload = {}});
      moved_ = true;
    } else if (state == Connection::State::kBroken || !is_new(std::chrono::steady_clock::now())) {
      // The other end may have sent frames over it.
      if (peer_moved_) return absl::UnavailableError("its data connection did not open");
      socket_.reset();
    }
    return std::nullopt;
  }
  if (!ready && !socket_->may_have_more()) return std::nullopt;
  socket_->Flush();
  if (peer_moved_) {
    auto frame = socket_->Receive();
    // There may be more, even after a failed send.
    if (!frame.ok() || frame->has_value()) return frame;
  }
  if (socket_->Advance() != Connection::State::kBroken) return std::nullopt;
  return absl::UnavailableError("the peer closed the connection");
}

}  // namespace grapevine::transport
