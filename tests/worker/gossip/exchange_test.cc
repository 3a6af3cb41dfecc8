#include "worker/gossip/exchange.h"

#include "gtest/gtest.h"
#include "tests/worker/gossip/now_and_members.h"

namespace grapevine::gossip {
namespace {

using Outcome = Exchange::Outcome;

constexpr wire::ChunkGrid kGrid{.elements = 95, .chunk_elements = 10};
constexpr Exchange::Terms kOffered{.id = {1, 1}, .peer = 2, .begun_here = true};
constexpr Exchange::Terms kAccepted{.id = {2, 1}, .peer = 2};

Header Of(const Exchange& exchange, Kind kind, uint32_t chunk = 0, uint32_t bytes = 0) {
  return {.kind = kind, .chunk = chunk, .exchange = exchange.terms().id, .payload_bytes = bytes};
}

Header AcceptOf(const Exchange& exchange, uint32_t chunk_elements = kGrid.chunk_elements) {
  return {.kind = Kind::kAccept, .exchange = exchange.terms().id, .chunk_elements = chunk_elements};
}

TEST(Exchange, TheAnswersToAnOfferEndOrBeginIt) {
  for (const auto& [kind, outcome] :
       {std::pair(Kind::kBusy, Outcome::kBusy), std::pair(Kind::kRefuse, Outcome::kRefused),
        std::pair(Kind::kAbort, Outcome::kTimedOut)}) {
    Effects effects;
    Exchange exchange(kOffered, kGrid, kNow, 1s, effects);
    EXPECT_EQ(effects.list.at(0).header.kind, Kind::kOffer);
    EXPECT_FALSE(exchange.MaySend());
    EXPECT_TRUE(exchange.OnFrame(kNow, Of(exchange, kind), {}, effects));
    EXPECT_EQ(exchange.outcome(), outcome);
  }
  Effects effects;
  Exchange exchange(kOffered, kGrid, kNow, 1s, effects);
  EXPECT_TRUE(exchange.OnFrame(kNow + 500ms, AcceptOf(exchange), {}, effects));
  EXPECT_TRUE(exchange.MaySend());
  EXPECT_EQ(exchange.deadline(), kNow + 1500ms);
}

TEST(Exchange, AChunkSentAheadIsPartOfTheExchangeOnceThatIsAccepted) {
  Exchange::Terms terms = kOffered;
  terms.ahead = true;
  Effects effects;
  Exchange exchange(terms, kGrid, kNow, 1s, effects);
  ASSERT_TRUE(exchange.MaySend());
  exchange.SendChunk(effects);
  EXPECT_FALSE(exchange.MaySend());  // but the first
  Exchange refused = exchange, lost = exchange;
  EXPECT_TRUE(refused.OnFrame(kNow, Of(refused, Kind::kRefuse), {}, effects));
  EXPECT_EQ(refused.outcome(), Outcome::kRefused);
  lost.OnLost();
  EXPECT_EQ(lost.outcome(), Outcome::kTorn);  // the peer may have mixed it
  EXPECT_TRUE(exchange.OnFrame(kNow, AcceptOf(exchange), {}, effects));
  effects.list.clear();
  EXPECT_TRUE(exchange.OnFrame(kNow, Of(exchange, Kind::kChunk, 0, 40), {}, effects));
  ASSERT_EQ(effects.list.size(), 1u);  // ours is not sent again
  EXPECT_EQ(effects.list[0].kind, Effect::Kind::kMix);
  exchange.OnLost();
  EXPECT_EQ(exchange.outcome(), Outcome::kTorn);
}

TEST(Exchange, TheSizeOfChunksIsFixedOnceOneIsSent) {
  Exchange::Terms terms = kOffered;
  terms.ahead = true;
  terms.chunk_elements = 5;
  Effects effects;
  Exchange exchange(terms, kGrid, kNow, 1s, effects);
  Exchange ahead = exchange;
  ahead.SendChunk(effects);
  EXPECT_FALSE(ahead.OnFrame(kNow, AcceptOf(ahead, 10), {}, effects));
  EXPECT_EQ(ahead.outcome(), Outcome::kTorn);
  Exchange other = exchange;
  EXPECT_FALSE(other.OnFrame(kNow, AcceptOf(other, 4), {}, effects));
  EXPECT_TRUE(exchange.OnFrame(kNow, AcceptOf(exchange, 10), {}, effects));
  EXPECT_EQ(exchange.chunk_elements(), 10u);
}

TEST(Exchange, ALastChunkIsShorterAndMustBe) {
  Effects effects;
  Exchange exchange(kAccepted, kGrid, kNow, 1s, effects);
  for (uint32_t chunk = 0; chunk < 9; ++chunk) {
    ASSERT_TRUE(exchange.OnFrame(kNow, Of(exchange, Kind::kChunk, chunk, 40), {}, effects));
    exchange.OnMixed({}, effects);
  }
  Exchange other = exchange;
  EXPECT_FALSE(other.OnFrame(kNow, Of(other, Kind::kChunk, 9, 40), {}, effects));
  EXPECT_EQ(other.outcome(), Outcome::kTorn);
  EXPECT_TRUE(exchange.OnFrame(kNow, Of(exchange, Kind::kChunk, 9, 20), {}, effects));
  exchange.OnMixed({}, effects);
  EXPECT_EQ(exchange.state(), Exchange::State::kAwaitingDone);
  EXPECT_TRUE(exchange.OnFrame(kNow, Of(exchange, Kind::kDone), {}, effects));
  EXPECT_EQ(exchange.outcome(), Outcome::kCompleted);
}

TEST(Exchange, InPartsTheDeadlineGrowsWithTheTimeOfAChunk) {
  Exchange::Terms terms = kAccepted;
  terms.in_parts = true;
  for (const auto& [took, allowed] :
       {std::pair(100ms, 1s), std::pair(750ms, 3s), std::pair(5000ms, 10s)}) {
    Effects effects;
    Exchange exchange(terms, kGrid, kNow, 1s, effects);
    ASSERT_TRUE(exchange.OnFrame(kNow + took, Of(exchange, Kind::kChunk, 0, 40), {}, effects));
    EXPECT_EQ(exchange.deadline(), kNow + took + allowed);
  }
}

TEST(Exchange, TornOnceAChunkWasSentTimedOutBefore) {
  Effects effects;
  Exchange before(kAccepted, kGrid, kNow, 1s, effects);
  before.OnLost();
  EXPECT_EQ(before.outcome(), Outcome::kTimedOut);
  Exchange after(kAccepted, kGrid, kNow, 1s, effects);
  after.SendChunk(effects);
  after.GiveUp(effects);
  EXPECT_EQ(after.outcome(), Outcome::kTorn);
  EXPECT_EQ(effects.list.back().header.kind, Kind::kAbort);
}

TEST(Exchange, AChunkThatComesBeforeOursWasSentHasOursSnapshottedFirst) {
  Effects effects;
  Exchange exchange(kAccepted, kGrid, kNow, 1s, effects);
  effects.list.clear();
  ASSERT_TRUE(exchange.OnFrame(kNow, Of(exchange, Kind::kChunk, 0, 40), {}, effects));
  ASSERT_EQ(effects.list.size(), 2u);
  EXPECT_EQ(effects.list[0].kind, Effect::Kind::kSendChunk);
  EXPECT_EQ(effects.list[1].kind, Effect::Kind::kMix);
  EXPECT_FALSE(exchange.MaySend());  // not while the driver mixes
}

Header DoneInPlace(const Exchange& exchange) {
  return Of(exchange, Kind::kDone, 0, sizeof(MixResult));
}

TEST(Exchange, InPlaceTheActiveSideAveragesAndTellsWhatItHasMeasured) {
  Exchange::Terms terms = kOffered;
  terms.way = Exchange::Way::kInPlace;
  Effects effects;
  Exchange exchange(terms, kGrid, kNow, 1s, effects);
  EXPECT_EQ(effects.list.at(0).header.kind, Kind::kOfferInPlace);
  effects.list.clear();
  ASSERT_TRUE(exchange.OnFrame(kNow, AcceptOf(exchange), {}, effects));
  ASSERT_EQ(effects.list.size(), 1u);
  EXPECT_EQ(effects.list[0].kind, Effect::Kind::kAverage);
  EXPECT_FALSE(exchange.MaySend());
  effects.list.clear();
  exchange.OnMixed({.distance_sq = 4, .norm_sq = 9}, effects);
  EXPECT_FALSE(exchange.MaySend());
  ASSERT_EQ(effects.list.size(), 2u);
  EXPECT_EQ(effects.list[0].kind, Effect::Kind::kMixedAll);
  EXPECT_EQ(effects.list[1].header, DoneInPlace(exchange));
  EXPECT_EQ(effects.list[1].sums.distance_sq, 4);
  EXPECT_TRUE(exchange.OnFrame(kNow, Of(exchange, Kind::kDone), {}, effects));
  EXPECT_EQ(exchange.outcome(), Outcome::kCompleted);
}

TEST(Exchange, InPlaceALateAcceptChangesNothing) {
  Exchange::Terms terms = kOffered;
  terms.way = Exchange::Way::kInPlace;
  Effects effects;
  Exchange exchange(terms, kGrid, kNow, 1s, effects);
  effects.list.clear();
  EXPECT_TRUE(exchange.OnFrame(kNow + 1s, AcceptOf(exchange), {}, effects));
  EXPECT_EQ(exchange.outcome(), Outcome::kTimedOut);
  ASSERT_EQ(effects.list.size(), 1u);
  EXPECT_EQ(effects.list[0].header.kind, Kind::kAbort);
}

TEST(Exchange, TogetherBothSidesAverageAndEitherMayBeDoneFirst) {
  for (const bool peer_first : {false, true}) {
    for (Exchange::Terms terms : {kOffered, kAccepted}) {
      terms.way = Exchange::Way::kTogether;
      Effects effects;
      Exchange exchange(terms, kGrid, kNow, 1s, effects);
      if (terms.begun_here) {
        EXPECT_EQ(effects.list.at(0).header.kind, Kind::kOfferTogether);
        ASSERT_TRUE(exchange.OnFrame(kNow, AcceptOf(exchange), {}, effects));
      }
      EXPECT_EQ(effects.list.back().kind, Effect::Kind::kAverage);
      EXPECT_FALSE(exchange.MaySend());
      const auto hear = [&] {
        return exchange.OnFrame(kNow, Of(exchange, Kind::kDone), {}, effects);
      };
      if (peer_first) {
        ASSERT_TRUE(hear());
      }
      EXPECT_FALSE(exchange.ended());
      exchange.OnMixed({.distance_sq = 4}, effects);
      EXPECT_EQ(effects.list.back().header, Of(exchange, Kind::kDone));
      if (!peer_first) {
        ASSERT_TRUE(hear());
      }
      EXPECT_EQ(exchange.outcome(), Outcome::kCompleted);
      EXPECT_EQ(exchange.sums().distance_sq, 4);
    }
  }
}

TEST(Exchange, TogetherAnAbortEndsWhatIsUnderWay) {
  Exchange::Terms terms = kAccepted;
  terms.way = Exchange::Way::kTogether;
  Effects effects;
  Exchange exchange(terms, kGrid, kNow, 1s, effects);
  EXPECT_TRUE(exchange.OnFrame(kNow, Of(exchange, Kind::kAbort), {}, effects));
  EXPECT_EQ(exchange.outcome(), Outcome::kTorn);
}

TEST(Exchange, InPlaceThePassiveSideWaitsToBeTold) {
  Exchange::Terms terms = kAccepted;
  terms.way = Exchange::Way::kInPlace;
  Effects effects;
  const Exchange fresh(terms, kGrid, kNow, 1s, effects);
  Exchange exchange = fresh;
  EXPECT_FALSE(exchange.MaySend());
  effects.list.clear();
  ASSERT_TRUE(
      exchange.OnFrame(kNow, DoneInPlace(exchange), {.distance_sq = 4, .norm_sq = 9}, effects));
  EXPECT_EQ(exchange.outcome(), Outcome::kCompleted);
  EXPECT_EQ(exchange.sums().norm_sq, 9);
  ASSERT_EQ(effects.list.size(), 2u);
  EXPECT_EQ(effects.list[0].kind, Effect::Kind::kMixedAll);
  EXPECT_EQ(effects.list[1].header, Of(exchange, Kind::kDone));

  for (const Header& breach : {Of(fresh, Kind::kDone), Of(fresh, Kind::kChunk, 0, 40)}) {
    Exchange other = fresh;
    EXPECT_FALSE(other.OnFrame(kNow, breach, {}, effects));
    EXPECT_TRUE(other.ended());
  }
}

}  // namespace
}  // namespace grapevine::gossip
