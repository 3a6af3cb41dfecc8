#include "cli/nodes/listen_options.h"

#include <optional>

#include "base/tcp_address.h"
#include "fmt/format.h"

namespace grapevine::nodes {

absl::StatusOr<ListenAddress> ParseListenAddress(const std::string& listen,
                                                 const std::string& ports) {
  const size_t colon = listen.rfind(':');
  const bool has_host = colon != std::string::npos && colon > 0;
  const std::optional<PortRange> port = ParsePorts(listen.empty() ? "0" : listen.substr(colon + 1));
  if (!port || port->first != port->last) {
    return absl::InvalidArgumentError(
        fmt::format("--listen must be HOST:PORT, PORT or empty, got {}", listen));
  }
  const std::optional<PortRange> range = ParsePorts(ports);
  if (range && range->first <= port->first && port->first <= range->last) {
    return absl::InvalidArgumentError(
        fmt::format("--ports must not include port {} of --listen, got {}", port->first, ports));
  }
  return ListenAddress{.host = has_host ? HostIn(listen) : "0.0.0.0", .port = port->first};
}

absl::StatusOr<std::string> PeerAddress(const std::string& host, const std::string& ports,
                                        int workers) {
  std::string address = HostPort(host, 0);
  if (ports.empty()) return address;
  // One for each worker, one for the ProbePort, and one while a pair of workers connects.
  const int needed = workers + 2;
  const std::optional<PortRange> range = ParsePorts(ports);
  if (!range || range->last - range->first + 1 < needed) {
    return absl::InvalidArgumentError(fmt::format(
        "--ports must be a range of at least {} ports, such as 7071-7099, got {}", needed, ports));
  }
  address.pop_back();
  return address + ports;
}

}  // namespace grapevine::nodes
