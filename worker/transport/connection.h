#pragma once

#include <poll.h>

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "base/tls_identity.h"

namespace grapevine::transport {

class TlsSession;

struct ByteCounters {
  std::atomic<int64_t> sent = 0, received = 0;
};

// A TCP connection between two members. Bytes arrive complete and in order until it breaks; if the
// other end is cut off, it breaks within 10 s. The end that invites listens, and the end that joins
// dials it. With identities it is encrypted and each end checks the other's certificate; in clear,
// the joining end only has to know the secret in the invitation.
//
// Nothing here blocks. Lives on one thread.
class Connection {
 public:
  struct Options {
    std::string host;                             // IP address of the inviting end
    std::string ports = "0";                      // where that end may listen; see ListenAt
    std::shared_ptr<const TlsIdentity> identity;  // null: in clear
    std::string peer_uri;                         // the other end's certificate must name it
    ByteCounters* traffic = nullptr;              // counts bytes once it is open; must outlive it
  };

  // Null if it cannot listen at that host. `invitation` is what the other end needs for Join.
  static std::unique_ptr<Connection> Invite(const Options& options, std::string& invitation);
  // Null if `invitation`, which may be any text, is not one of Invite's or cannot be dialled.
  static std::unique_ptr<Connection> Join(const Options& options, std::string_view invitation);
  ~Connection();
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;

  enum class State { kOpening, kOpen, kBroken };
  // Continues to open it. Returns its state.
  State Advance();

  // Return how many bytes were sent or received; 0 if that would block or the connection is broken.
  // Bytes that were not sent must be tried again before any others. `more_follows`: wait for more,
  // to be sent with them. REQUIRES: it has been open.
  size_t Send(std::span<const std::byte> bytes, bool more_follows = false);
  size_t Receive(std::span<std::byte> bytes);
  // The shortest round trip measured so far. REQUIRES: it has been open.
  Duration RoundTrip() const;

  struct Wanted {
    bool sending = false, receiving = false;
  };
  // For poll(): until what is wanted is possible.
  pollfd Awaited(const Wanted& wanted) const;

 private:
  static constexpr size_t kSecretBytes = 16;

  explicit Connection(const Options& options);
  void Accept();
  void Drop();
  bool Adopt(int socket);
  bool Handshake();
  size_t Moved(ptrdiff_t result, std::atomic<int64_t>& counter);

  const Options options_;
  State state_ = State::kOpening;
  std::byte secret_[kSecretBytes] = {};
  int listener_ = -1;  // at the inviting end, until the connection is open
  int socket_ = -1;
  std::unique_ptr<TlsSession> session_;
  // State of the handshake, in which the joining end sends the secret and gets it back.
  bool authenticated_ = false;
  size_t sent_ = 0, received_ = 0;
  std::byte heard_[kSecretBytes] = {};
};

}  // namespace grapevine::transport
