#include "cli/local/probe_port.h"

#include <netdb.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/tcp_address.h"

namespace grapevine::local {

absl::StatusOr<std::unique_ptr<ProbePort>> ProbePort::Open(const std::string& address) {
  const absl::StatusOr<int> socket = ListenAt(address);
  if (!socket.ok()) return socket.status();
  return std::unique_ptr<ProbePort>(new ProbePort(*socket));
}

ProbePort::~ProbePort() { close(socket_); }

std::string ProbePort::host() const {
  sockaddr_storage address{};
  socklen_t length = sizeof address;
  getsockname(socket_, reinterpret_cast<sockaddr*>(&address), &length);
  char host[NI_MAXHOST] = "";
  getnameinfo(reinterpret_cast<sockaddr*>(&address), length, host, sizeof host, nullptr, 0,
              NI_NUMERICHOST);
  return host;
}

int ProbePort::port() const { return PortOf(socket_); }

void ProbePort::Drain() const {
  for (int i = 0; i < SOMAXCONN; ++i) {
    const int connection = accept4(socket_, nullptr, nullptr, SOCK_CLOEXEC);
    if (connection < 0) return;
    close(connection);
  }
}

}  // namespace grapevine::local
