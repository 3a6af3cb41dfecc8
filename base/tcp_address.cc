#include "base/tcp_address.h"

#include <netdb.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <memory>

#include "base/text.h"
#include "fmt/format.h"

namespace grapevine {
namespace {

using Addresses = std::unique_ptr<addrinfo, decltype(&freeaddrinfo)>;

bool IsWildcard(const addrinfo& address) {
  if (address.ai_family == AF_INET) {
    return reinterpret_cast<const sockaddr_in*>(address.ai_addr)->sin_addr.s_addr == INADDR_ANY;
  }
  const auto* const v6 = reinterpret_cast<const sockaddr_in6*>(address.ai_addr);
  return address.ai_family == AF_INET6 && IN6_IS_ADDR_UNSPECIFIED(&v6->sin6_addr);
}

// -1 and errno if it cannot listen.
int ListenAt(const sockaddr* address, socklen_t length) {
  const int fd = socket(address->sa_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  if (fd < 0) return -1;
  const int on = 1, off = 0;
  setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  if (address->sa_family == AF_INET6) {
    setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof off);
  }
  if (bind(fd, address, length) == 0 && listen(fd, SOMAXCONN) == 0) return fd;
  const int error = errno;
  close(fd);
  errno = error;
  return -1;
}

int ListenEverywhere(in_port_t port) {
  sockaddr_in6 v6{};
  v6.sin6_family = AF_INET6;
  v6.sin6_port = port;
  const int fd = ListenAt(reinterpret_cast<const sockaddr*>(&v6), sizeof v6);
  if (fd >= 0 || errno == EADDRINUSE) return fd;
  sockaddr_in v4{};  // this machine has no IPv6
  v4.sin_family = AF_INET;
  v4.sin_port = port;
  return ListenAt(reinterpret_cast<const sockaddr*>(&v4), sizeof v4);
}

absl::StatusOr<int> ListenAt(const std::string& host, const std::string& port) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = AI_NUMERICSERV;
  addrinfo* first = nullptr;
  const int trouble = getaddrinfo(host.c_str(), port.c_str(), &hints, &first);
  if (trouble != 0) return absl::UnavailableError(gai_strerror(trouble));
  const Addresses found(first, &freeaddrinfo);
  int fd = -1;
  for (const int family : {AF_INET, AF_INET6}) {  // IPv4 first: many clients try only that
    for (const addrinfo* each = first; each != nullptr && fd < 0; each = each->ai_next) {
      if (each->ai_family != family) continue;
      fd = IsWildcard(*each)
               // The port is at the same place in both families.
               ? ListenEverywhere(reinterpret_cast<const sockaddr_in*>(each->ai_addr)->sin_port)
               : ListenAt(each->ai_addr, each->ai_addrlen);
    }
  }
  if (fd < 0) return absl::UnavailableError(std::strerror(errno));
  return fd;
}

// 0, or what errno says.
int ConnectTo(const addrinfo& address, Duration patience) {
  const int fd = socket(address.ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  if (fd < 0) return errno;
  int error = connect(fd, address.ai_addr, address.ai_addrlen) == 0 ? 0 : errno;
  if (error == EINPROGRESS) {
    pollfd connected{.fd = fd, .events = POLLOUT, .revents = 0};
    socklen_t size = sizeof error;
    error = ETIMEDOUT;
    if (poll(&connected, 1, static_cast<int>(patience / 1ms)) == 1) {
      getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &size);
    }
  }
  close(fd);
  return error;
}

}  // namespace

std::string HostIn(std::string_view address) {
  const std::string_view host = address.substr(0, address.rfind(':'));
  const bool bracketed = host.starts_with('[') && host.ends_with(']');
  return std::string(bracketed ? host.substr(1, host.size() - 2) : host);
}

std::string HostOfGrpcPeer(std::string_view address) {
  for (const std::string_view kind : {"ipv4:", "ipv6:%5B"}) {
    if (!address.starts_with(kind)) continue;
    address.remove_prefix(kind.size());
    return std::string(address.substr(0, address.find(kind == "ipv4:" ? ":" : "%5D")));
  }
  return "";
}

std::optional<PortRange> ParsePorts(std::string_view text) {
  const size_t dash = text.find('-');
  const auto first = ParseNumber<uint16_t>(text.substr(0, dash));
  const auto last =
      dash == std::string_view::npos ? first : ParseNumber<uint16_t>(text.substr(dash + 1));
  if (!first || !last || *first > *last || (*first == 0 && *last != 0)) return std::nullopt;
  return PortRange{*first, *last};
}

std::string HostPort(std::string_view host, int port) {
  const bool bare = host.contains(':') && !host.starts_with('[');
  return bare ? fmt::format("[{}]:{}", host, port) : fmt::format("{}:{}", host, port);
}

absl::StatusOr<int> ListenAt(const std::string& address) {
  const size_t colon = address.rfind(':');
  if (colon == std::string::npos) {
    return absl::InvalidArgumentError(
        fmt::format("the address must be host:port, got '{}'", address));
  }
  const std::string host = HostIn(address);
  const std::string ports = address.substr(colon + 1);
  const std::optional<PortRange> range = ParsePorts(ports);
  if (!range) return ListenAt(host, ports);
  for (int port = range->first;; ++port) {
    absl::StatusOr<int> fd = ListenAt(host, std::to_string(port));
    if (fd.ok() || port == range->last) return fd;
  }
}

absl::Status TryToConnect(const std::string& host, int port, Duration patience) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* first = nullptr;
  const int trouble = getaddrinfo(host.c_str(), std::to_string(port).c_str(), &hints, &first);
  if (trouble != 0) return absl::UnavailableError(gai_strerror(trouble));
  const Addresses found(first, &freeaddrinfo);
  int error = 0;
  for (const addrinfo* each = first; each != nullptr; each = each->ai_next) {
    error = ConnectTo(*each, patience);
    if (error == 0) return absl::OkStatus();
  }
  return error == ETIMEDOUT ? absl::DeadlineExceededError("no answer")
                            : absl::UnavailableError(std::strerror(error));
}

int PortOf(int socket) {
  sockaddr_storage address{};
  socklen_t length = sizeof address;
  getsockname(socket, reinterpret_cast<sockaddr*>(&address), &length);
  return ntohs(reinterpret_cast<const sockaddr_in*>(&address)->sin_port);
}

}  // namespace grapevine
