#include "worker/transport/connection.h"

#include <linux/tcp.h>
#include <netdb.h>
#include <netinet/in.h>
#include <openssl/crypto.h>
#include <openssl/rand.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_split.h"
#include "base/tcp_address.h"
#include "fmt/format.h"
#include "worker/transport/tls_session.h"

namespace grapevine::transport {
namespace {

constexpr char kKind[] = "tcp";

// Keep a silent connection in the tables of firewalls, and detect one that was cut off.
constexpr std::pair<int, int> kSignsOfLife[] = {
    {TCP_KEEPIDLE, 5},            // s of silence before the first probe
    {TCP_KEEPINTVL, 1},           // s between probes
    {TCP_KEEPCNT, 5},             // unanswered probes until it is broken
    {TCP_USER_TIMEOUT, 10'000}};  // ms that sent bytes may stay unacknowledged

struct AddressesFree {
  void operator()(addrinfo* addresses) const { freeaddrinfo(addresses); }
};
using Addresses = std::unique_ptr<addrinfo, AddressesFree>;

// Null unless `host` is an IP address: resolving a name could block.
Addresses AddressOf(const std::string& host, const std::string& port) {
  const bool bracketed = host.starts_with('[') && host.ends_with(']');
  addrinfo wanted{};
  wanted.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV;
  wanted.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  const std::string bare = bracketed ? host.substr(1, host.size() - 2) : host;
  if (getaddrinfo(bare.c_str(), port.c_str(), &wanted, &found) != 0) return nullptr;
  return Addresses(found);
}

// Converts a result of send() or recv() to what TlsSession returns.
ptrdiff_t MovedBy(ssize_t result) {
  if (result > 0) return result;
  return result < 0 && (errno == EAGAIN || errno == EINTR) ? 0 : -1;
}

}  // namespace

std::unique_ptr<Connection> Connection::Invite(const Options& options, std::string& invitation) {
  if (AddressOf(options.host, "0") == nullptr) return nullptr;
  const absl::StatusOr<int> listener = ListenAt(options.host + ":" + options.ports);
  if (!listener.ok()) return nullptr;
  std::unique_ptr<Connection> made(new Connection(options));
  made->listener_ = *listener;
  if (RAND_bytes(reinterpret_cast<unsigned char*>(made->secret_), kSecretBytes) != 1) {
    return nullptr;
  }
  const std::string secret(reinterpret_cast<const char*>(made->secret_), kSecretBytes);
  invitation =
      fmt::format("{} {} {}", kKind, PortOf(made->listener_), absl::BytesToHexString(secret));
  return made;
}

std::unique_ptr<Connection> Connection::Join(const Options& options, std::string_view invitation) {
  const std::vector<std::string> parts = absl::StrSplit(std::string(invitation), ' ');
  if (parts.size() != 3 || parts[0] != kKind || parts[2].size() != 2 * kSecretBytes) return nullptr;
  const Addresses address = AddressOf(options.host, parts[1]);
  if (address == nullptr) return nullptr;
  std::unique_ptr<Connection> made(new Connection(options));
  if (OPENSSL_hexstr2buf_ex(reinterpret_cast<unsigned char*>(made->secret_), kSecretBytes, nullptr,
                            parts[2].c_str(), '\0') != 1) {
    return nullptr;
  }
  const int socket = ::socket(address->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  const bool dialled =
      socket >= 0 &&
      (connect(socket, address->ai_addr, address->ai_addrlen) == 0 || errno == EINPROGRESS);
  if (!made->Adopt(socket) || !dialled) return nullptr;
  return made;
}

Connection::Connection(const Options& options) : options_(options) {}

Connection::~Connection() {
  Drop();
  if (listener_ >= 0) close(listener_);
}

Connection::State Connection::Advance() {
  if (state_ != State::kOpening) return state_;
  if (listener_ >= 0) Accept();
  if (socket_ >= 0 && Handshake()) {
    state_ = State::kOpen;
    if (listener_ >= 0) close(std::exchange(listener_, -1));
  } else if (state_ == State::kBroken && listener_ >= 0) {
    state_ = State::kOpening;  // the caller was not the invited member: wait for the next
    Drop();
  }
  return state_;
}

// A new caller replaces one that has not proved who it is yet.
void Connection::Accept() {
  if (authenticated_) return;
  const int socket = accept4(listener_, nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK);
  if (socket < 0) return;
  Drop();
  if (!Adopt(socket)) Drop();
}

void Connection::Drop() {
  session_.reset();
  if (socket_ >= 0) close(std::exchange(socket_, -1));
  authenticated_ = false;
  sent_ = received_ = 0;
}

bool Connection::Adopt(int socket) {
  socket_ = socket;
  if (socket < 0) return false;
  const int on = 1;
  setsockopt(socket, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  setsockopt(socket, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
  for (const auto& [option, value] : kSignsOfLife) {
    setsockopt(socket, IPPROTO_TCP, option, &value, sizeof value);
  }
  if (options_.identity == nullptr) return true;
  const auto side = listener_ >= 0 ? TlsSession::Side::kIsDialled : TlsSession::Side::kDials;
  session_ = TlsSession::Make(*options_.identity, socket, side);
  return session_ != nullptr;
}

// Returns whether the handshake is complete.
bool Connection::Handshake() {
  if (session_ != nullptr && !authenticated_) {
    const TlsSession::Progress progress = session_->Handshake();
    if (progress == TlsSession::Progress::kLater) return false;
    if (progress == TlsSession::Progress::kFailed || session_->PeerUri() != options_.peer_uri) {
      state_ = State::kBroken;
      return false;
    }
    authenticated_ = true;
  }
  const bool invited = listener_ < 0;
  if (invited) sent_ += Send(std::span(secret_).subspan(sent_));
  if (!invited || sent_ == kSecretBytes) {
    received_ += Receive(std::span(heard_).subspan(received_));
  }
  if (received_ < kSecretBytes) return false;
  if (CRYPTO_memcmp(heard_, secret_, kSecretBytes) != 0) {
    state_ = State::kBroken;
    return false;
  }
  if (!invited) sent_ += Send(std::span(secret_).subspan(sent_));
  return sent_ == kSecretBytes;
}

size_t Connection::Send(std::span<const std::byte> bytes, bool more_follows) {
  if (bytes.empty() || state_ == State::kBroken) return 0;
  const int flags = MSG_NOSIGNAL | (more_follows ? MSG_MORE : 0);
  const ptrdiff_t sent = session_ != nullptr
                             ? session_->Send(bytes, more_follows)
                             : MovedBy(send(socket_, bytes.data(), bytes.size(), flags));
  return Moved(sent, options_.traffic->sent);
}

size_t Connection::Receive(std::span<std::byte> bytes) {
  if (bytes.empty()) return 0;  // what arrived before it broke can still be read
  const ptrdiff_t received = session_ != nullptr
                                 ? session_->Receive(bytes)
                                 : MovedBy(recv(socket_, bytes.data(), bytes.size(), 0));
  return Moved(received, options_.traffic->received);
}

size_t Connection::Moved(ptrdiff_t result, std::atomic<int64_t>& counter) {
  if (result < 0) {
    state_ = State::kBroken;
    return 0;
  }
  if (state_ == State::kOpen) counter.fetch_add(result, std::memory_order_relaxed);
  return static_cast<size_t>(result);
}

Duration Connection::RoundTrip() const {
  tcp_info info{};
  socklen_t length = sizeof info;
  getsockopt(socket_, IPPROTO_TCP, TCP_INFO, &info, &length);
  return std::chrono::microseconds(info.tcpi_min_rtt);
}

pollfd Connection::Awaited(const Wanted& wanted) const {
  const auto events =
      static_cast<short>((wanted.sending ? POLLOUT : 0) | (wanted.receiving ? POLLIN : 0));
  return {.fd = events == 0 ? -1 : socket_, .events = events, .revents = 0};
}

}  // namespace grapevine::transport
