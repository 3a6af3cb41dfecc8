#include "cli/nodes/listen_options.h"

#include "gtest/gtest.h"

namespace grapevine::nodes {
namespace {

std::string Parsed(const std::string& listen, const std::string& ports = "") {
  const auto address = ParseListenAddress(listen, ports);
  return address.ok() ? address->host + " " + std::to_string(address->port)
                      : std::string(address.status().message());
}

TEST(ParseListenAddress, HostAndPortAreOptional) {
  EXPECT_EQ(Parsed(""), "0.0.0.0 0");
  EXPECT_EQ(Parsed("7070"), "0.0.0.0 7070");
  EXPECT_EQ(Parsed(":7070"), "0.0.0.0 7070");
  EXPECT_EQ(Parsed("lab:0"), "lab 0");
  EXPECT_EQ(Parsed("[::1]:7070"), "::1 7070");
}

TEST(ParseListenAddress, RejectsOtherForms) {
  for (const std::string listen : {"lab", "lab:", "70000", "1-2", "-1"}) {
    EXPECT_EQ(Parsed(listen), "--listen must be HOST:PORT, PORT or empty, got " + listen);
  }
}

TEST(ParseListenAddress, RejectsAPortInTheWorkersRange) {
  EXPECT_EQ(Parsed("7070", "7071-7079"), "0.0.0.0 7070");
  EXPECT_EQ(Parsed("7079", "7071-7079"),
            "--ports must not include port 7079 of --listen, got 7071-7079");
}

TEST(PeerAddress, NeedsTwoMorePortsThanWorkers) {
  EXPECT_EQ(PeerAddress("::1", "", 4).value(), "[::1]:0");
  EXPECT_EQ(PeerAddress("0.0.0.0", "7071-7076", 4).value(), "0.0.0.0:7071-7076");
  for (const std::string ports : {"7071-7075", "7076-7071", "many"}) {
    EXPECT_EQ(PeerAddress("0.0.0.0", ports, 4).status().message(),
              "--ports must be a range of at least 6 ports, such as 7071-7099, got " + ports);
  }
}

}  // namespace
}  // namespace grapevine::nodes
