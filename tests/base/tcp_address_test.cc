#include "base/tcp_address.h"

#include <netdb.h>
#include <sys/socket.h>
#include <unistd.h>

#include <string>

#include "fmt/format.h"
#include "gtest/gtest.h"

namespace grapevine {
namespace {

// Whether somebody takes connections at that address, in numbers.
bool Reaches(const char* host, int port) {
  addrinfo hints{};
  hints.ai_flags = AI_NUMERICHOST;
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  if (getaddrinfo(host, std::to_string(port).c_str(), &hints, &found) != 0) return false;
  const int fd = socket(found->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
  const bool reached = fd >= 0 && connect(fd, found->ai_addr, found->ai_addrlen) == 0;
  freeaddrinfo(found);
  if (fd >= 0) close(fd);
  return reached;
}

bool HasIPv6() {
  const auto fd = ListenAt("[::1]:0");
  if (fd.ok()) close(*fd);
  return fd.ok();
}

TEST(TcpAddress, AHostOfIPv6HasBrackets) {
  EXPECT_EQ(HostPort("10.1.2.3", 80), "10.1.2.3:80");
  EXPECT_EQ(HostPort("hub.example", 80), "hub.example:80");
  EXPECT_EQ(HostPort("fd00::1", 80), "[fd00::1]:80");
  EXPECT_EQ(HostPort("[fd00::1]", 80), "[fd00::1]:80");
}

TEST(TcpAddress, ListensWhereItIsToldAlone) {
  const auto fd = ListenAt("127.0.0.1:0");
  ASSERT_TRUE(fd.ok()) << fd.status();
  EXPECT_TRUE(Reaches("127.0.0.1", PortOf(*fd)));
  EXPECT_FALSE(Reaches("127.0.0.2", PortOf(*fd)));
  close(*fd);
}

TEST(TcpAddress, EveryAddressIsThoseOfBothFamilies) {
  for (const char* address : {"0.0.0.0:0", "[::]:0"}) {
    const auto fd = ListenAt(address);
    ASSERT_TRUE(fd.ok()) << address << fd.status();
    EXPECT_TRUE(Reaches("127.0.0.1", PortOf(*fd))) << address;
    EXPECT_EQ(Reaches("::1", PortOf(*fd)), HasIPv6()) << address;
    close(*fd);
  }
}

TEST(TcpAddress, AClientWithoutIPv6ReachesAName) {
  const auto fd = ListenAt("localhost:0");
  ASSERT_TRUE(fd.ok()) << fd.status();
  EXPECT_TRUE(Reaches("127.0.0.1", PortOf(*fd)));
  close(*fd);
}

TEST(TcpAddress, SaysWhyItCannotListen) {
  const auto first = ListenAt("0.0.0.0:0");
  ASSERT_TRUE(first.ok());
  for (const char* host : {"127.0.0.1", "0.0.0.0"}) {
    const auto second = ListenAt(HostPort(host, PortOf(*first)));
    EXPECT_EQ(second.status().code(), absl::StatusCode::kUnavailable);
    EXPECT_EQ(second.status().message(), "Address already in use");
  }
  close(*first);
  EXPECT_EQ(ListenAt("8080").status().code(), absl::StatusCode::kInvalidArgument);
  for (const char* address : {"127.0.0.1:http", "127.0.0.1:99999x", "no host:80"}) {
    EXPECT_EQ(ListenAt(address).status().code(), absl::StatusCode::kUnavailable) << address;
  }
}

TEST(ParsePorts, TakesARangeOrOnePort) {
  EXPECT_EQ(ParsePorts("7071-7099")->last, 7099);
  EXPECT_EQ(ParsePorts("65535")->first, 65535);
  EXPECT_EQ(ParsePorts("0")->last, 0);
  for (const char* wrong :
       {"", "-", "7-", "-7", "9-8", "0-5", "1-65536", "1-2-3", " 1", "+1", "a"}) {
    EXPECT_FALSE(ParsePorts(wrong)) << wrong;
  }
}

TEST(ListenAt, TakesTheFirstFreePortOfARange) {
  const int taken = ListenAt("127.0.0.1:0").value();
  const int port = PortOf(taken);
  EXPECT_FALSE(ListenAt(fmt::format("127.0.0.1:{0}-{0}", port)).ok());
  const int next = ListenAt(fmt::format("127.0.0.1:{}-65535", port)).value();
  EXPECT_GT(PortOf(next), port);
  EXPECT_TRUE(TryToConnect("127.0.0.1", PortOf(next), 60s).ok());
  close(next);
  close(taken);
}

TEST(HostIn, DropsThePortAndTheBrackets) {
  EXPECT_EQ(HostIn("[fd00::1]:7"), "fd00::1");
  EXPECT_EQ(HostIn("lab:7"), "lab");
  EXPECT_EQ(HostOfGrpcPeer("ipv6:%5Bfd00::1%5D:7"), "fd00::1");
  EXPECT_EQ(HostOfGrpcPeer("ipv4:10.0.0.2:7"), "10.0.0.2");
}

}  // namespace
}  // namespace grapevine
