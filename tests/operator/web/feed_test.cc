#include "operator/web/feed.h"

#include "base/http_server.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace grapevine::web {
namespace {

using nlohmann::json;
using ::testing::HasSubstr;
using ::testing::StartsWith;

class FeedTest : public ::testing::Test {
 protected:
  std::string Next(Feed::Seen& seen) {
    now_ += Feed::kMinInterval;
    return feed_.Next(seen, now_);
  }

  json state_ = {{"steps", 1}, {"name", "digits"}};
  int reads_ = 0;
  Time now_{100s};
  Feed feed_{[this] {
               ++reads_;
               return state_;
             },
             [] { return json{{"history", 1}}; }};
};

TEST_F(FeedTest, SendsAllFirstAndThenWhatChanges) {
  Feed::Seen seen;
  EXPECT_THAT(Next(seen), HasSubstr("event: state\ndata: {\"history\":1,\"name\":\"digits\","
                                    "\"steps\":1}\n\n"));
  EXPECT_EQ(Next(seen), "");
  state_["steps"] = 2;
  EXPECT_EQ(Next(seen), "event: patch\ndata: {\"steps\":2}\n\n");
}

TEST_F(FeedTest, ReadsOnceForAllWhoFollow) {
  Feed::Seen first, second;
  EXPECT_THAT(Next(first), HasSubstr("event: state"));
  EXPECT_THAT(feed_.Next(second, now_), HasSubstr("event: state"));
  state_["steps"] = 2;
  const std::string patch = Next(first);
  EXPECT_EQ(feed_.Next(second, now_), patch);
  EXPECT_EQ(reads_, 2);
}

TEST_F(FeedTest, WhoMissedAChangeGetsAllAgain) {
  Feed::Seen slow, other;
  Next(slow);
  for (int steps : {2, 3}) {
    state_["steps"] = steps;
    Next(other);
  }
  EXPECT_THAT(Next(slow), HasSubstr("event: state"));
}

// The server asks for more at each of its turns.
TEST_F(FeedTest, SendsAtMostFourEventsASecond) {
  Feed::Seen seen;
  int turns = 0, events = 0;
  for (const Time end = now_ + 10s; now_ < end; now_ += HttpServer::kStreamTurn) {
    state_["steps"] = ++turns;
    const std::string sent = feed_.Next(seen, now_);
    for (size_t at = 0; (at = sent.find("event: ", at)) != sent.npos; ++at) ++events;
  }
  EXPECT_LE(events, 4 * 10);
  EXPECT_GT(events, 2 * 10) << "fewer where reading takes long";
}

TEST_F(FeedTest, SaysNowAndThenThatItIsThere) {
  Feed::Seen seen;
  Next(seen);
  now_ += Feed::kQuiet;
  EXPECT_THAT(Next(seen), StartsWith(":"));
  EXPECT_EQ(Next(seen), "");
}

}  // namespace
}  // namespace grapevine::web
