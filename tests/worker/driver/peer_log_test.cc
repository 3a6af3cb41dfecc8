#include "worker/driver/peer_log.h"

#include <algorithm>
#include <string>

#include "base/log.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace grapevine::gossip {
namespace {

TEST(PeerLog, SaysOfEachPeerOnceInAWhileWhyItIsGone) {
  using Kind = transport::Event::Kind;
  const auto event = [](Kind kind, MemberId peer) {
    return transport::Event{.kind = kind, .peer = peer, .frame = {}, .reason = "so it is"};
  };
  ::testing::internal::CaptureStderr();
  ASSERT_TRUE(StartLog({}).ok());
  PeerLog log;
  const Time begin = Time{} + 100s;
  log.Add(begin, event(Kind::kPeerLost, 2));
  log.Add(begin + 1s, event(Kind::kRejected, 2));
  log.Add(begin + 2s, event(Kind::kRejected, 3));
  log.Add(begin + 3s, event(Kind::kRejected, 0));
  log.Add(begin + 10s, event(Kind::kPeerLost, 2));
  const std::string text = ::testing::internal::GetCapturedStderr();
  EXPECT_EQ(std::count(text.begin(), text.end(), '\n'), 4) << text;
  for (const char* line : {"member 2 is unreachable: so it is", "rejected member 3: so it is",
                           "rejected an unknown peer: so it is"}) {
    EXPECT_THAT(text, ::testing::HasSubstr(line));
  }
}

}  // namespace
}  // namespace grapevine::gossip
