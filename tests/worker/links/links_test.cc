#include "worker/links/links.h"

#include <algorithm>
#include <chrono>

#include "base/log.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/simulation/in_process_transport.h"

namespace grapevine::links {
namespace {

using State = Link::State;
using Way = Exchange::Way;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

constexpr MemberId kSelf = 1, kPeer = 2;
constexpr Time kNow = Time{} + 100s;

// A way whose state the test sets, among others that are counted.
class ScriptedWay final : public Link {
 public:
  ScriptedWay(const State* state, int* ways, std::vector<int>* closed)
      : state_(state), ways_(ways), closed_(closed), number_(++*ways) {}
  ~ScriptedWay() override {
    --*ways_;
    closed_->push_back(number_);
  }
  ScriptedWay(const ScriptedWay&) = delete;
  ScriptedWay& operator=(const ScriptedWay&) = delete;
  State Advance() override { return *state_; }
  void BeginAverage(const Averaging&) override {}
  size_t mixed() const override { return 0; }
  wire::MixResult sums() const override { return {.distance_sq = 4}; }

 private:
  const State* const state_;
  int* const ways_;
  std::vector<int>* const closed_;
  const int number_;
};

class ScriptedMaker final : public LinkMaker {
 public:
  std::string Location() const override { return "here"; }
  std::unique_ptr<Link> Reach(std::string_view location) override {
    return location == "in reach" ? std::make_unique<ScriptedWay>(&state, &ways, &closed) : nullptr;
  }
  int MostLinks(api::Transport choice) const override {
    return choice == api::Transport::kGrpc ? 0 : 2;
  }
  std::unique_ptr<Link> Invite(std::string_view, std::string& invitation) override {
    if (!linkable) return nullptr;
    invitation = "come";
    return std::make_unique<ScriptedWay>(&state, &ways, &closed);
  }
  std::unique_ptr<Link> Join(std::string_view) override {
    return std::make_unique<ScriptedWay>(&state, &ways, &closed);
  }

  State state = State::kOpening;
  int ways = 0;
  std::vector<int> closed;  // in their order
  bool linkable = true;
};

class LinksTest : public ::testing::Test {
 protected:
  LinksTest() {
    for (auto [end, id, peer] : {std::tuple(&own_, kSelf, &peer_), {&peer_, kPeer, &own_}}) {
      end->SetIdentity({.job_uid = "job", .member = id, .layout_hash = 1});
      end->SetAddress(id == kSelf ? kPeer : kSelf, peer->address());
    }
  }

  void Hear(Kind kind, const std::string& text, MemberId from = kPeer) {
    links_.OnFrame(from,
                   {.header = {.kind = kind},
                    .payload = {.pieces = {std::as_bytes(std::span(text))}, .owner = nullptr}});
  }
  void Offer(Kind kind = Kind::kOffer, Time now = kNow) {
    links_.OnOffer(now, kPeer, {.kind = kind});
  }
  // The kinds of frames that the peer has been sent.
  std::vector<Kind> Sent() {
    std::vector<transport::Event> events;
    peer_.Poll(std::chrono::steady_clock::now(), events);
    std::vector<Kind> kinds;
    kinds.reserve(events.size());
    for (const transport::Event& event : events) kinds.push_back(event.frame.header.kind);
    return kinds;
  }
  // The ways that have changed.
  std::vector<Way> News(Time now = kNow) {
    std::vector<Way> ways;
    for (const gossip::PeerReached& news : links_.Advance(now)) ways.push_back(news.way);
    return ways;
  }

  // Opens links to kPeer and to member 7, and begins to average with kPeer.
  void AverageOnOneOfTwoLinks() {
    maker_.state = State::kReady;
    Hear(Kind::kInvitation, "come");
    Hear(Kind::kInvitation, "come", 7);
    EXPECT_EQ(News().size(), 2u);
    links_.BeginAverage(kPeer, {});
  }

  transport::Switch network_;
  transport::InProcessTransport own_{network_, "own"}, peer_{network_, "peer"};
  ScriptedMaker maker_;
  Links links_{own_, maker_};
};

TEST_F(LinksTest, TellsEachStreamItsLocationOnce) {
  Offer();
  Offer();
  EXPECT_THAT(Sent(), ElementsAre(Kind::kLocation));
  links_.Forget(kPeer);
  Offer();
  EXPECT_THAT(Sent(), ElementsAre(Kind::kLocation));
  links_.Clear();
  links_.SetTransport(api::Transport::kGrpc);
  Offer();
  EXPECT_THAT(Sent(), IsEmpty());
}

TEST_F(LinksTest, ReachesInPlaceRatherThanByALink) {
  maker_.state = State::kReady;
  Hear(Kind::kLocation, "in reach");
  EXPECT_THAT(News(), ElementsAre(Way::kInPlace));
  EXPECT_THAT(Sent(), IsEmpty());
  EXPECT_THAT(News(), IsEmpty());
  Hear(Kind::kLocation, std::string(wire::kMaxTextBytes + 1, 'x'));  // no location
  EXPECT_THAT(News(), IsEmpty());
  links_.Forget(kPeer);
  EXPECT_THAT(News(), ElementsAre(Way::kByChunks));
}

TEST_F(LinksTest, ALinkIsAWayOnceItIsOpenAndUntilItBreaks) {
  Hear(Kind::kLocation, "elsewhere");
  EXPECT_THAT(News(), IsEmpty());
  EXPECT_THAT(Sent(), ElementsAre(Kind::kInvitation));
  EXPECT_LT(links_.wake_at(kNow), kNow + 1s);
  maker_.state = State::kReady;
  EXPECT_THAT(News(), ElementsAre(Way::kTogether));
  EXPECT_EQ(links_.wake_at(kNow), Time::max());

  links_.BeginAverage(kPeer, {});
  EXPECT_TRUE(std::holds_alternative<gossip::ChunkMixed>(links_.AdvanceAverage()));
  EXPECT_FALSE(links_.averaging());
  links_.BeginAverage(kPeer, {});
  maker_.state = State::kAveraging;
  EXPECT_TRUE(std::holds_alternative<gossip::Tick>(links_.AdvanceAverage()));
  maker_.state = State::kBroken;
  EXPECT_TRUE(std::holds_alternative<gossip::ExchangeBarred>(links_.AdvanceAverage()));
  EXPECT_THAT(News(), ElementsAre(Way::kByChunks));
}

TEST_F(LinksTest, WhatCouldNotBeginHasComeToNothing) {
  Hear(Kind::kInvitation, "come");
  EXPECT_THAT(News(), IsEmpty());
  links_.BeginAverage(kPeer, {});  // still opening
  maker_.state = State::kReady;
  EXPECT_TRUE(std::holds_alternative<gossip::ExchangeBarred>(links_.AdvanceAverage()));
}

// Each end may be the one that has seen the link close.
TEST_F(LinksTest, AfterALinkIsClosedTheNextOfferOpensAnother) {
  maker_.state = State::kReady;
  Offer();
  Hear(Kind::kInvitation, "come");
  EXPECT_THAT(News(), ElementsAre(Way::kTogether));
  EXPECT_THAT(Sent(), ElementsAre(Kind::kLocation));
  links_.BeginAverage(kPeer, {});
  links_.CloseLink(kPeer);
  EXPECT_FALSE(links_.averaging());
  EXPECT_THAT(News(), ElementsAre(Way::kByChunks));
  Offer(Kind::kOfferTogether);  // the peer has not seen it
  EXPECT_THAT(Sent(), ElementsAre(Kind::kLocation));

  Hear(Kind::kInvitation, "come");
  EXPECT_THAT(News(), ElementsAre(Way::kTogether));
  Offer();  // the peer may not have seen yet that it is open
  EXPECT_THAT(Sent(), IsEmpty());
  Offer(Kind::kOffer, kNow + Links::kNewsTimeout);
  EXPECT_THAT(Sent(), ElementsAre(Kind::kLocation));
  EXPECT_THAT(News(), ElementsAre(Way::kByChunks));
}

// What closes and opens between two looks is two pieces of news.
TEST_F(LinksTest, ALinkThatIsMadeAnewAtOnceIsAnnouncedAgain) {
  maker_.state = State::kReady;
  Hear(Kind::kInvitation, "come");
  EXPECT_THAT(News(), ElementsAre(Way::kTogether));
  links_.BeginAverage(kPeer, {});
  links_.CloseLink(kPeer);
  Hear(Kind::kInvitation, "come");
  EXPECT_THAT(News(), ElementsAre(Way::kByChunks, Way::kTogether));
}

TEST_F(LinksTest, AnOfferDuringAnAveragingLeavesItAlone) {
  maker_.state = State::kReady;
  Hear(Kind::kInvitation, "come");
  News();
  links_.BeginAverage(kPeer, {});
  Offer(Kind::kOffer, kNow + 10s);
  EXPECT_TRUE(std::holds_alternative<gossip::ChunkMixed>(links_.AdvanceAverage()));
}

TEST_F(LinksTest, WhoMayNotLinkSaysSoToAPeerThatCountsOnIt) {
  links_.SetTransport(api::Transport::kGrpc);
  Offer(Kind::kOfferTogether);
  EXPECT_THAT(Sent(), ElementsAre(Kind::kLocation));
  // The other end of that.
  maker_.state = State::kReady;
  links_.SetTransport(api::Transport::kAuto);
  Hear(Kind::kInvitation, "come");
  EXPECT_THAT(News(), ElementsAre(Way::kTogether));
  maker_.linkable = false;
  Hear(Kind::kLocation, "");
  EXPECT_THAT(News(), ElementsAre(Way::kByChunks));
}

TEST_F(LinksTest, NothingIsOpenedOrClosedWhileWeightsAreAveraged) {
  AverageOnOneOfTwoLinks();
  maker_.state = State::kAveraging;
  const int before = maker_.ways;
  links_.Forget(7);
  Hear(Kind::kInvitation, "come", 8);
  EXPECT_THAT(News(), ElementsAre(Way::kByChunks));
  EXPECT_EQ(maker_.ways, before);
  links_.CloseLink(kPeer);
  maker_.state = State::kReady;
  EXPECT_THAT(News(), ElementsAre(Way::kByChunks, Way::kTogether));
  EXPECT_EQ(maker_.ways, 1);
}

// Closing the others would wait for it.
TEST_F(LinksTest, ALinkWhoseAveragingEndsEarlyIsClosedFirst) {
  AverageOnOneOfTwoLinks();
  links_.Forget(7);
  links_.CloseLink(kPeer);
  EXPECT_THAT(maker_.closed, ElementsAre(1, 2));
}

TEST_F(LinksTest, WhoDoesNotComeIsInvitedThreeTimes) {
  ASSERT_TRUE(StartLog({}).ok());
  ::testing::internal::CaptureStderr();
  Time now = kNow;
  Hear(Kind::kLocation, "elsewhere");
  for (int i = 0; i < 10; ++i) {
    EXPECT_THAT(News(now), IsEmpty());
    now += Links::kOpeningTimeout;
  }
  const std::string log = ::testing::internal::GetCapturedStderr();
  EXPECT_THAT(log, HasSubstr("cannot open a direct link to member 2"));
  EXPECT_EQ(std::ranges::count(log, '\n'), 1);
  EXPECT_EQ(links_.wake_at(now), Time::max());
  EXPECT_THAT(Sent(), ElementsAre(Kind::kInvitation, Kind::kInvitation, Kind::kInvitation));
}

TEST_F(LinksTest, AChangedTransportClosesWhatItForbidsAndOpensWhatItAllows) {
  maker_.state = State::kReady;
  Hear(Kind::kLocation, "elsewhere");
  EXPECT_THAT(News(), ElementsAre(Way::kTogether));
  links_.SetTransport(api::Transport::kGrpc);
  EXPECT_THAT(News(), ElementsAre(Way::kByChunks));
  EXPECT_THAT(News(), IsEmpty());
  links_.SetTransport(api::Transport::kNccl);
  EXPECT_THAT(News(), ElementsAre(Way::kTogether));
}

TEST_F(LinksTest, LinksAreNoMoreThanTheMakerAllows) {
  maker_.state = State::kReady;
  for (MemberId peer : {7, 8, 9}) Hear(Kind::kInvitation, "come", peer);
  EXPECT_EQ(News().size(), 2u);
}

}  // namespace
}  // namespace grapevine::links
