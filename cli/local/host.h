#pragma once

#include <cstddef>
#include <string>
#include <vector>

namespace grapevine::local {

// The processors that this process may run on.
size_t Processors();

// One address of a network interface.
struct NetworkAddress {
  std::string interface;
  std::string host;
  bool connected = true;  // false: no cable, or a bridge without ports
  bool tunnel = false;    // as of a VPN
};

// The hosts by which other nodes may reach this one, the most likely one first. They are IPv4 if
// there are any. Idle interfaces and the bridges of containers are left out unless there is nothing
// else. `routes`: the text of /proc/net/route. Pure.
std::vector<std::string> RankAddresses(const std::vector<NetworkAddress>& addresses,
                                       const std::string& routes);

// The same for this node. Empty if there is only loopback.
std::vector<std::string> OwnAddresses();

}  // namespace grapevine::local
