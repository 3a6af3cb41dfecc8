#include "operator/kube/proxy.h"

#include <arpa/inet.h>

#include <algorithm>
#include <array>
#include <optional>
#include <string_view>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "base/text.h"
#include "fmt/format.h"

namespace grapevine::kube {
namespace {

constexpr int kBits = 128;
constexpr int kBitsOfV4 = 32;

// An IPv6 address; an IPv4 address is mapped to one.
using Ip = std::array<unsigned char, kBits / 8>;

std::optional<Ip> ParseIp(const std::string& text) {
  Ip ip{};
  const bool v6 = text.contains(':');
  if (inet_pton(AF_INET6, v6 ? text.c_str() : ("::ffff:" + text).c_str(), ip.data()) != 1) {
    return std::nullopt;
  }
  return ip;
}

bool HasPrefix(const Ip& ip, const Ip& prefix, int bits) {
  for (int i = 0; i < bits; ++i) {
    if (((ip[i / 8] ^ prefix[i / 8]) >> (7 - i % 8) & 1) != 0) return false;
  }
  return true;
}

struct Place {
  std::string host;  // without brackets
  std::string port;  // empty: not named
};

// HOST, HOST:PORT, [IPV6] or [IPV6]:PORT; IPv6 without brackets has no port.
Place PlaceOf(const std::string& text) {
  if (text.starts_with('[')) {
    const size_t end = text.find(']');
    if (end == std::string::npos) return {.host = text};
    return {.host = text.substr(1, end - 1), .port = text.substr(std::min(text.size(), end + 2))};
  }
  const size_t colon = text.find(':');
  if (colon == std::string::npos || text.find(':', colon + 1) != std::string::npos) {
    return {.host = text};
  }
  return {.host = text.substr(0, colon), .port = text.substr(colon + 1)};
}

Place PlaceOfServer(const std::string& server) {
  const size_t host = server.find("://") + 3;
  Place place = PlaceOf(absl::AsciiStrToLower(server.substr(host, server.find('/', host) - host)));
  if (place.port.empty()) place.port = server.starts_with("https") ? "443" : "80";
  return place;
}

// nullopt if `text` is not a range.
std::optional<bool> IsInRange(const std::optional<Ip>& ip, const std::string& text) {
  const size_t slash = text.find('/');
  if (slash == std::string::npos) return std::nullopt;
  const std::string address = text.substr(0, slash);
  const std::optional<Ip> prefix = ParseIp(address);
  const int most = address.contains(':') ? kBits : kBitsOfV4;
  const int bits = ParseNumber<int>(text.substr(slash + 1)).value_or(-1);
  if (!prefix || bits < 0 || bits > most) return std::nullopt;
  return ip && HasPrefix(*ip, *prefix, kBits - most + bits);
}

bool IsExcepted(const Place& server, const std::string& exception) {
  if (exception == "*") return true;
  const std::optional<Ip> ip = ParseIp(server.host);
  if (const std::optional<bool> in_range = IsInRange(ip, exception)) return *in_range;
  Place place = PlaceOf(exception);
  if (place.host.empty() || (!place.port.empty() && place.port != server.port)) return false;
  if (const std::optional<Ip> excepted = ParseIp(place.host)) return ip == excepted;
  if (place.host.starts_with("*.")) place.host.erase(0, 1);
  if (place.host.starts_with('.')) return server.host.ends_with(place.host);
  return server.host == place.host || server.host.ends_with("." + place.host);
}

bool IsThisMachine(const std::string& host) {
  const std::optional<Ip> ip = ParseIp(host);
  return host == "localhost" || ip == ParseIp("::1") ||
         (ip && HasPrefix(*ip, *ParseIp("127.0.0.0"), kBits - kBitsOfV4 + 8));
}

}  // namespace

std::string ProxyFor(const std::string& server, const std::string& proxy,
                     const std::string& exceptions) {
  const Place place = PlaceOfServer(server);
  if (proxy.empty() || IsThisMachine(place.host)) return "";
  const std::vector<std::string> all = absl::StrSplit(absl::AsciiStrToLower(exceptions), ',');
  const bool excepted = std::ranges::any_of(all, [&](const std::string& each) {
    return IsExcepted(place, std::string(absl::StripAsciiWhitespace(each)));
  });
  if (excepted) return "";
  return proxy.contains("://") ? proxy : "http://" + proxy;
}

}  // namespace grapevine::kube
