#include "cli/local/host.h"

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace grapevine::local {
namespace {

using ::testing::ElementsAre;

TEST(RankAddresses, WithoutADefaultRouteBridgesOfContainersAndIdleInterfacesComeLast) {
  const NetworkAddress docker{"docker0", "172.17.0.1"};
  EXPECT_THAT(RankAddresses({docker,
                             {.interface = "eth1", .host = "10.1.0.1", .connected = false},
                             {"eth0", "fd00::1"},
                             {"eth0", "10.77.0.1"},
                             {"ib0", "10.78.0.1"}},
                            ""),
              ElementsAre("10.77.0.1", "10.78.0.1"));
  EXPECT_THAT(RankAddresses({docker, {"eth0", "fd00::1"}}, ""), ElementsAre("fd00::1"));
  EXPECT_THAT(RankAddresses({docker}, ""), ElementsAre("172.17.0.1"));
  EXPECT_THAT(RankAddresses({}, ""), ElementsAre());
}

TEST(RankAddresses, TheRouteOfAVpnIsNotTheDefaultRoute) {
  const std::vector<NetworkAddress> addresses = {
      {.interface = "tun0", .host = "10.8.0.2", .tunnel = true},
      {"eth0", "10.0.0.5"},
      {"br-lan", "192.168.1.5"}};
  const std::string vpn =
      "Iface\tDestination\tGateway\tFlags\tRefCnt\tUse\tMetric\tMask\tMTU\tWindow\tIRTT\n"
      "tun0\t00000000\t0100080A\t0003\t0\t0\t0\t00000080\t0\t0\t0\n";
  EXPECT_THAT(RankAddresses(addresses, vpn), ElementsAre("10.0.0.5", "10.8.0.2"));
  EXPECT_THAT(RankAddresses(addresses,
                            vpn + "br-lan\t00000000\t0101A8C0\t0003\t0\t0\t9\t00000000\t0\t0\t0\n"),
              ElementsAre("192.168.1.5", "10.0.0.5", "10.8.0.2"));
}

}  // namespace
}  // namespace grapevine::local
