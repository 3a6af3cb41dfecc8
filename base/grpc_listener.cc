#include "base/grpc_listener.h"

#include <linux/tcp.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <thread>
#include <utility>

#include "base/log.h"
#include "base/tcp_address.h"

namespace grapevine {
namespace {

using ::grpc::experimental::ExternalConnectionAcceptor;

// Pause after a failed accept: with too many open files the next one would fail too.
constexpr int kPauseMs = 100;

}  // namespace

class GrpcListener::Thread {
 public:
  Thread(int listener, Duration patience, std::unique_ptr<ExternalConnectionAcceptor> server)
      : listener_(listener),
        wake_(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)),
        patience_ms_(static_cast<int>(patience / 1ms)),
        server_(std::move(server)) {}
  ~Thread() {
    thread_.request_stop();
    eventfd_write(wake_, 1);
    if (thread_.joinable()) thread_.join();
    close(wake_);
    close(listener_);
  }

  void Start() {
    thread_ = std::jthread([this](const std::stop_token& stop) { Run(stop); });
  }
  int port() const { return PortOf(listener_); }

 private:
  void Run(const std::stop_token& stop) const {
    bool fails = false;
    while (!stop.stop_requested()) {
      pollfd awaited[] = {{.fd = wake_, .events = POLLIN, .revents = 0},
                          {.fd = fails ? -1 : listener_, .events = POLLIN, .revents = 0}};
      poll(awaited, 2, fails ? kPauseMs : -1);
      const int socket = accept4(listener_, nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK);
      if (socket >= 0) {
        HandOver(socket);
      } else if (errno == EAGAIN || errno == EINTR || errno == ECONNABORTED) {
        fails = false;
        continue;
      } else if (!fails) {
        LogWarn("cannot accept connections on port {}, retrying: {}", port(), std::strerror(errno));
      }
      fails = socket < 0;
    }
  }

  // Sets the same socket options as gRPC's own listener.
  void HandOver(int socket) const {
    const int on = 1;
    setsockopt(socket, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    setsockopt(socket, IPPROTO_TCP, TCP_USER_TIMEOUT, &patience_ms_, sizeof patience_ms_);
    ExternalConnectionAcceptor::NewConnectionParameters connection;
    connection.listener_fd = listener_;
    connection.fd = socket;
    server_->HandleNewConnection(&connection);
  }

  const int listener_;
  const int wake_;
  const int patience_ms_;
  const std::unique_ptr<ExternalConnectionAcceptor> server_;
  std::jthread thread_;
};

absl::StatusOr<std::unique_ptr<GrpcListener>> GrpcListener::Listen(
    const GrpcListenerOptions& options, ::grpc::ServerBuilder& builder) {
  const absl::StatusOr<int> listener = ListenAt(options.address);
  if (!listener.ok()) return listener.status();
  using Builder = ::grpc::ServerBuilder::experimental_type;
  auto server = builder.experimental().AddExternalConnectionAcceptor(
      Builder::ExternalConnectionType::FROM_FD, options.credentials);
  return std::unique_ptr<GrpcListener>(
      new GrpcListener(std::make_unique<Thread>(*listener, options.patience, std::move(server))));
}

GrpcListener::GrpcListener(std::unique_ptr<Thread> thread) : thread_(std::move(thread)) {}
GrpcListener::~GrpcListener() = default;

void GrpcListener::Start() { thread_->Start(); }

int GrpcListener::port() const { return thread_->port(); }

}  // namespace grapevine
