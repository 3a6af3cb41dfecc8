#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "base/clock.h"

namespace grapevine {

// host:port, with brackets around an IPv6 address.
std::string HostPort(std::string_view host, int port);

// The host of host:port, without brackets.
std::string HostIn(std::string_view address);

// True for the hosts that mean every address of this machine.
inline bool IsEverywhere(std::string_view host) { return host == "0.0.0.0" || host == "::"; }

// The IP in an address as gRPC writes it; empty for other kinds.
std::string HostOfGrpcPeer(std::string_view address);

struct PortRange {
  int first = 0;
  int last = 0;
};
// "7071-7099", or a single port; nullopt for anything else.
std::optional<PortRange> ParsePorts(std::string_view text);

// A non-blocking socket that listens at `address`, host:port; the caller closes it. Port 0 picks a
// free one, and a range as for ParsePorts its first free one. 0.0.0.0 and [::] both mean every
// address of this machine, IPv4 and IPv6. Unavailable, with the system's reason, if it cannot
// listen; InvalidArgument if `address` has no colon.
absl::StatusOr<int> ListenAt(const std::string& address);

// Opens a TCP connection to `host` and closes it. DeadlineExceeded if nothing answers, as behind a
// firewall; otherwise Unavailable, with the system's reason.
absl::Status TryToConnect(const std::string& host, int port, Duration patience);

// The port that `socket` has on this machine.
int PortOf(int socket);

}  // namespace grapevine
