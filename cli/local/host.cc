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
#include <sstream>
#include <thread>

namespace grapevine::local {
namespace {

std::string InterfaceOfDefaultRoute() {
  std::ifstream routes("/proc/net/route");
  for (std::string line; std::getline(routes, line);) {
    std::string interface, destination;
    std::istringstream(line) >> interface >> destination;
    if (destination == "00000000") return interface;
  }
  return "";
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

std::string HostName() {
  char name[HOST_NAME_MAX + 1] = "";
  gethostname(name, HOST_NAME_MAX);
  return name;
}

std::string OwnAddress() {
  ifaddrs* first = nullptr;
  if (getifaddrs(&first) != 0) return "";
  const std::string preferred = InterfaceOfDefaultRoute();
  std::string best;
  int best_rank = -1;
  for (const ifaddrs* each = first; each != nullptr; each = each->ifa_next) {
    const std::string address = AddressIn(*each);
    if (address.empty()) continue;
    const int rank =
        (each->ifa_addr->sa_family == AF_INET ? 2 : 0) + (each->ifa_name == preferred ? 1 : 0);
    if (rank <= best_rank) continue;
    best = address;
    best_rank = rank;
  }
  freeifaddrs(first);
  return best;
}

}  // namespace grapevine::local
