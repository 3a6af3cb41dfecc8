#include "cli/local/host.h"

#include <ifaddrs.h>
#include <net/if.h>
#include <netdb.h>
#include <sched.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <climits>
#include <fstream>
#include <functional>
#include <sstream>
#include <string_view>
#include <thread>
#include <tuple>
#include <utility>

namespace grapevine::local {
namespace {

// The kernel lists the route with the lowest metric first. A VPN's 0.0.0.0/1 has a mask.
std::string InterfaceOfDefaultRoute(const std::string& routes) {
  std::istringstream lines(routes);
  for (std::string line; std::getline(lines, line);) {
    std::string interface, destination, other, mask;
    std::istringstream(line) >> interface >> destination >> other >> other >> other >> other >>
        other >> mask;
    if (destination == "00000000" && mask == "00000000") return interface;
  }
  return "";
}

// By the names that Docker, Podman, libvirt, LXC and Kubernetes use.
bool IsOfContainers(std::string_view interface) {
  constexpr std::string_view kPrefixes[] = {"docker", "br-",   "podman", "virbr",
                                            "lxcbr",  "lxdbr", "cni",    "flannel"};
  return std::ranges::any_of(kPrefixes,
                             [&](std::string_view each) { return interface.starts_with(each); });
}

// Empty if it is of no use to other nodes.
std::string AddressIn(const ifaddrs& entry) {
  const bool usable = (entry.ifa_flags & IFF_UP) != 0 && (entry.ifa_flags & IFF_LOOPBACK) == 0;
  char host[NI_MAXHOST] = "";
  if (!usable || entry.ifa_addr == nullptr ||
      getnameinfo(entry.ifa_addr, sizeof(sockaddr_in6), host, sizeof host, nullptr, 0,
                  NI_NUMERICHOST) != 0) {
    return "";
  }
  return std::string_view(host).starts_with("fe80:") ? "" : host;
}

}  // namespace

size_t Processors() {
  cpu_set_t allowed;
  if (sched_getaffinity(0, sizeof allowed, &allowed) == 0) return CPU_COUNT(&allowed);
  return std::max(1u, std::thread::hardware_concurrency());
}

std::vector<std::string> RankAddresses(const std::vector<NetworkAddress>& addresses,
                                       const std::string& routes) {
  const std::string preferred = InterfaceOfDefaultRoute(routes);
  const auto kind = [&](const NetworkAddress& each) {
    const bool external =
        each.interface == preferred || (each.connected && !IsOfContainers(each.interface));
    return std::pair(external, !each.host.contains(':'));
  };
  std::vector<NetworkAddress> ranked = addresses;
  std::ranges::stable_sort(ranked, std::greater(), [&](const NetworkAddress& each) {
    return std::tuple(kind(each), each.interface == preferred, !each.tunnel);
  });
  std::vector<std::string> hosts;
  for (const NetworkAddress& each : ranked) {
    if (kind(each) == kind(ranked.front())) hosts.push_back(each.host);
  }
  return hosts;
}

std::vector<std::string> OwnAddresses() {
  ifaddrs* first = nullptr;
  if (getifaddrs(&first) != 0) return {};
  std::vector<NetworkAddress> addresses;
  for (const ifaddrs* each = first; each != nullptr; each = each->ifa_next) {
    const std::string host = AddressIn(*each);
    if (host.empty()) continue;
    addresses.push_back({.interface = each->ifa_name,
                         .host = host,
                         .connected = (each->ifa_flags & IFF_RUNNING) != 0,
                         .tunnel = (each->ifa_flags & IFF_POINTOPOINT) != 0});
  }
  freeifaddrs(first);
  std::ostringstream routes;
  routes << std::ifstream("/proc/net/route").rdbuf();
  return RankAddresses(addresses, routes.str());
}

}  // namespace grapevine::local
