#include "worker/gossip/engine.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/worker/gossip/now_and_members.h"

namespace grapevine::gossip {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using EffectKind = Effect::Kind;

constexpr MemberId kOther = 3;

// An engine of member 1 with a model of `chunks` chunks of ten elements, and the clock it sees.
struct Bench {
  explicit Bench(Side side, uint32_t chunks = 20, wire::ExchangePolicy policy = {})
      : engine({.seed = 1,
                .policy = policy,
                .grid = {.elements = chunks * 10u, .chunk_elements = 10},
                .trainer_waits = true,
                .on_exchange = [this](const Exchange& exchange, Time ended) {
                  told.push_back({exchange.outcome(), ended - exchange.begun_at()});
                }}) {
    Tell(IdentityChanged{kSelf});
    Tell(ViewChanged{{.epoch = 1, .side = side, .neighbours = {{kPeer, "a"}}}});
  }
  Effects Tell(const GossipEvent& event) { return last = engine.Step(now, event); }
  Effects Frame(Kind kind, const ExchangeId& id, uint32_t chunk = 0, uint32_t bytes = 0,
                MemberId from = kPeer) {
    Header header{.kind = kind, .chunk = chunk, .exchange = id, .payload_bytes = bytes};
    if (kind == Kind::kAccept) header.chunk_elements = 10;
    return Tell(FrameArrived{.peer = from, .header = header});
  }
  // The kinds of frames sent by the last step.
  std::vector<Kind> Sent() const {
    std::vector<Kind> kinds;
    for (const Effect& effect : last.list) {
      if (effect.kind == EffectKind::kSend || effect.kind == EffectKind::kSendChunk) {
        kinds.push_back(effect.header.kind);
      }
    }
    return kinds;
  }
  size_t Count(EffectKind kind) const {
    return std::ranges::count_if(last.list, [kind](const Effect& e) { return e.kind == kind; });
  }

  std::vector<std::pair<Exchange::Outcome, Duration>> told;  // of exchanges that have ended
  Engine engine;
  Time now = kNow;
  Effects last;
};

constexpr ExchangeId kMine{.active = kSelf, .counter = 1};
constexpr ExchangeId kTheirs{.active = kPeer, .counter = 4};

TEST(Engine, APassiveMemberAcceptsAFreeNeighbourAndAnswersTheRestAtOnce) {
  Bench b(Side::kPassive);
  b.Frame(Kind::kOffer, {kOther, 1}, 0, 0, kOther);
  EXPECT_THAT(b.Sent(), ElementsAre(Kind::kRefuse));
  b.Frame(Kind::kOffer, kTheirs);
  EXPECT_THAT(b.Sent(), ElementsAre(Kind::kAccept, Kind::kChunk));
  b.Frame(Kind::kOffer, {kOther, 2}, 0, 0, kOther);
  ASSERT_FALSE(b.Sent().empty());
  EXPECT_EQ(b.Sent()[0], Kind::kBusy);
}

TEST(Engine, RejectsAnOfferOfMomentumThatItCannotMix) {
  Bench b(Side::kPassive);
  b.Tell(FrameArrived{kPeer, {.kind = Kind::kOffer, .exchange = kTheirs, .momentum = true}});
  EXPECT_THAT(b.Sent(), ElementsAre(Kind::kAbort));
  EXPECT_EQ(b.engine.counts().rejected, 1);
}

TEST(Engine, TellsOfEachExchangeOnceItHasEnded) {
  Bench b(Side::kActive);
  b.Tell(StepsMade{1});
  EXPECT_THAT(b.told, IsEmpty());
  b.now += 3ms;
  b.Frame(Kind::kBusy, kMine);
  EXPECT_THAT(b.told, ElementsAre(std::pair(Exchange::Outcome::kBusy, Duration(3ms))));
  b.now = b.last.wake_at;
  b.Tell(Tick{});
  ASSERT_TRUE(b.engine.exchange().has_value());
  b.now = b.engine.exchange()->deadline();
  b.Tell(Tick{});
  ASSERT_EQ(b.told.size(), 2u);
  EXPECT_EQ(b.told[1].first, Exchange::Outcome::kTimedOut);
}

TEST(Engine, TwoActiveMembersThatOfferToEachOtherAreBothBusy) {
  Bench b(Side::kActive);
  b.Tell(StepsMade{1});
  EXPECT_THAT(b.Sent(), ElementsAre(Kind::kOffer));
  b.Frame(Kind::kOffer, kTheirs);
  EXPECT_THAT(b.Sent(), ElementsAre(Kind::kBusy));
  b.Frame(Kind::kBusy, kMine);
  EXPECT_FALSE(b.engine.exchange().has_value());
  EXPECT_EQ(b.engine.counts().begun.busy, 1);
  // Free again, but active still.
  b.Frame(Kind::kOffer, {kPeer, 5});
  EXPECT_EQ(b.Sent()[0], Kind::kRefuse);
}

TEST(Engine, AMemberThatLeavesMakesOneMoreExchange) {
  Bench b(Side::kActive, 1, {.per_step = 0});
  b.Tell(LeaveBegun{});
  EXPECT_THAT(b.Sent(), ElementsAre(Kind::kReady, Kind::kOffer));
  b.Frame(Kind::kBusy, kMine);
  b.now = b.last.wake_at;
  b.Tell(Tick{});
  EXPECT_THAT(b.Sent(), ElementsAre(Kind::kOffer));  // it goes on until one has completed
  const ExchangeId second{.active = kSelf, .counter = 2};
  b.Frame(Kind::kAccept, second);
  b.Frame(Kind::kChunk, second, 0, 40);
  b.Tell(ChunkMixed{});
  EXPECT_FALSE(b.engine.counts().parted);
  b.Frame(Kind::kDone, second);
  EXPECT_TRUE(b.engine.counts().parted);
  b.now += 1s;
  b.Tell(Tick{});
  EXPECT_THAT(b.Sent(), IsEmpty());
}

TEST(Engine, APassiveMemberThatLeavesAsksForAnOffer) {
  Bench b(Side::kPassive, 1, {.per_step = 0});
  b.Frame(Kind::kOffer, kTheirs);
  b.now += 1ms;
  b.Tell(LeaveBegun{});  // what it has just snapshotted is too old
  b.Frame(Kind::kChunk, kTheirs, 0, 40);
  b.Tell(ChunkMixed{});
  b.Frame(Kind::kDone, kTheirs);
  EXPECT_FALSE(b.engine.counts().parted);
  EXPECT_THAT(b.Sent(), ElementsAre(Kind::kAccept));
}

TEST(Engine, AnOfferUnderAnothersNameIsGarbage) {
  Bench b(Side::kPassive);
  b.Frame(Kind::kOffer, {kOther, 1});
  EXPECT_THAT(b.Sent(), ElementsAre(Kind::kAbort));
  EXPECT_EQ(b.engine.counts().rejected, 1);
}

TEST(Engine, AtMostAWindowOfChunksIsAheadOfTheMixing) {
  Bench b(Side::kPassive);
  size_t sent = 0;
  b.Frame(Kind::kOffer, kTheirs);
  for (int i = 0; i < 30; ++i) {
    sent += b.Count(EffectKind::kSendChunk);
    b.Tell(Tick{});
  }
  EXPECT_EQ(sent, Exchange::kWindow);
  b.Frame(Kind::kChunk, kTheirs, 0, 40);
  EXPECT_EQ(b.Count(EffectKind::kMix), 1u);
  EXPECT_EQ(b.Count(EffectKind::kSendChunk), 0u);
  b.Tell(ChunkMixed{});
  EXPECT_EQ(b.Count(EffectKind::kSendChunk), 1u);
}

TEST(Engine, TheOwnChunkIsSnapshottedBeforeThePeersIsMixed) {
  Bench b(Side::kActive);
  b.Tell(StepsMade{1});
  // The peer's first chunks lie behind its Accept; only one of ours is sent by each step.
  b.Frame(Kind::kAccept, kMine);
  for (uint32_t chunk = 0; chunk < 20; ++chunk) {
    b.Frame(Kind::kChunk, kMine, chunk, 40);
    ASSERT_EQ(b.Count(EffectKind::kMix), 1u);
    b.Tell(ChunkMixed{});
  }
  EXPECT_EQ(b.Sent().back(), Kind::kDone);
}

TEST(Engine, CompletedOnceAllIsMixedAndThePeersDoneIsHere) {
  Bench b(Side::kActive, 1);
  b.Tell(StepsMade{1});
  b.Frame(Kind::kAccept, kMine);
  b.Frame(Kind::kChunk, kMine, 0, 40);
  b.now += 3ms;
  b.Tell(ChunkMixed{{.distance_sq = 9, .norm_sq = 16}});
  EXPECT_THAT(b.Sent(), ElementsAre(Kind::kDone));
  EXPECT_EQ(b.Count(EffectKind::kMixedAll), 1u);
  EXPECT_TRUE(b.engine.exchange().has_value());
  b.Frame(Kind::kDone, kMine);
  EXPECT_FALSE(b.engine.exchange().has_value());
  EXPECT_EQ(b.Count(EffectKind::kLetGo), 1u);
  const GossipCounts& counts = b.engine.counts();
  EXPECT_EQ(counts.begun.completed, 1);
  EXPECT_EQ(counts.peer_distance, 3);
  EXPECT_EQ(counts.weights_norm, 4);
  EXPECT_NEAR(counts.begun.seconds_max, 3e-3, 1e-9);
}

TEST(Engine, GarbageMixesNothingIsCountedAndAborted) {
  struct Case {
    const char* what;
    Header header;
  };
  const std::vector<Case> cases{
      {"wrong chunk", {.kind = Kind::kChunk, .chunk = 1, .exchange = kMine, .payload_bytes = 40}},
      {"chunk out of range",
       {.kind = Kind::kChunk, .chunk = 99, .exchange = kMine, .payload_bytes = 40}},
      {"too short", {.kind = Kind::kChunk, .exchange = kMine, .payload_bytes = 39}},
      {"too long", {.kind = Kind::kChunk, .exchange = kMine, .payload_bytes = 44}},
      {"other encoding",
       {.kind = Kind::kChunk, .encoding = Encoding::kInt8, .exchange = kMine, .payload_bytes = 14}},
      {"early done", {.kind = Kind::kDone, .exchange = kMine}},
      {"second accept", {.kind = Kind::kAccept, .exchange = kMine}},
      {"busy in the middle", {.kind = Kind::kBusy, .exchange = kMine}},
      {"a control frame with a payload",
       {.kind = Kind::kAbort, .exchange = kMine, .payload_bytes = 4}},
      {"foreign exchange", {.kind = Kind::kChunk, .exchange = {77, 1}, .payload_bytes = 40}},
      {"exchange not begun", {.kind = Kind::kChunk, .exchange = {kSelf, 2}, .payload_bytes = 40}},
  };
  for (const Case& c : cases) {
    Bench b(Side::kActive);
    b.Tell(StepsMade{1});
    b.Frame(Kind::kAccept, kMine);
    b.Tell(FrameArrived{.peer = kPeer, .header = c.header});
    EXPECT_EQ(b.Count(EffectKind::kMix), 0u) << c.what;
    EXPECT_EQ(b.engine.counts().rejected, 1) << c.what;
    ASSERT_FALSE(b.Sent().empty()) << c.what;
    EXPECT_EQ(b.Sent()[0], Kind::kAbort) << c.what;
  }
}

TEST(Engine, ASpoiltChunkTearsTheExchange) {
  Bench b(Side::kActive);
  b.Tell(StepsMade{1});
  b.Frame(Kind::kAccept, kMine);
  b.Frame(Kind::kChunk, kMine, 0, 40);
  b.Tell(ChunkSpoilt{});
  EXPECT_EQ(b.Sent()[0], Kind::kAbort);
  EXPECT_EQ(b.engine.counts().begun.torn, 1);
  EXPECT_EQ(b.engine.counts().rejected, 1);
}

TEST(Engine, FramesOfAnExchangeThatHasEndedAreDropped) {
  Bench b(Side::kActive);
  b.Tell(StepsMade{1});
  b.now += 2s;
  b.Tell(Tick{});
  EXPECT_EQ(b.Sent()[0], Kind::kAbort);
  EXPECT_EQ(b.engine.counts().begun.timed_out, 1);
  b.Frame(Kind::kAccept, kMine);
  b.Frame(Kind::kChunk, kMine, 0, 40);
  EXPECT_EQ(b.Count(EffectKind::kMix), 0u);
  EXPECT_EQ(b.engine.counts().rejected, 0);
}

TEST(Engine, ALateChunkIsMixedRatherThanCutOffByTheDeadlineItMissed) {
  Bench b(Side::kPassive);
  b.Frame(Kind::kOffer, kTheirs);
  b.now += 5s;
  b.Frame(Kind::kChunk, kTheirs, 0, 40);
  EXPECT_EQ(b.Count(EffectKind::kMix), 1u);
  b.Tell(ChunkMixed{});
  EXPECT_TRUE(b.engine.exchange().has_value());
}

TEST(Engine, TheDebtIsCappedAndAnOfferNotTakenUpSpendsNothing) {
  Bench b(Side::kActive, 1);
  b.Tell(StepsMade{50});
  b.Frame(Kind::kRefuse, kMine);
  EXPECT_EQ(b.engine.counts().begun.refused, 1);
  b.now += 1s;
  b.Tell(Tick{});
  EXPECT_THAT(b.Sent(), ElementsAre(Kind::kOffer));
  const ExchangeId second{kSelf, 2};
  b.Frame(Kind::kAccept, second);
  b.Frame(Kind::kChunk, second, 0, 40);
  b.Tell(ChunkMixed{});
  b.Frame(Kind::kDone, second);
  b.now += 1s;
  b.Tell(Tick{});
  EXPECT_FALSE(b.engine.exchange().has_value());  // fifty steps owed one exchange, and it was made
  EXPECT_TRUE(b.engine.AwaitsSteps());
}

TEST(Engine, FractionsOfAnExchangeAddUpAndZeroIsNone) {
  Bench half(Side::kActive, 1, {.per_step = 0.5});
  half.Tell(StepsMade{1});
  EXPECT_FALSE(half.engine.exchange().has_value());
  half.Tell(StepsMade{1});
  EXPECT_TRUE(half.engine.exchange().has_value());
  Bench none(Side::kActive, 1, {.per_step = 0});
  none.Tell(StepsMade{100});
  EXPECT_FALSE(none.engine.exchange().has_value());
  EXPECT_FALSE(none.engine.AwaitsSteps());
}

TEST(Engine, APolicyHoldsFromTheNextOfferOn) {
  Bench b(Side::kActive, 1, {.per_step = 4});
  b.Tell(StepsMade{4});
  EXPECT_EQ(b.engine.exchange()->terms().encoding, Encoding::kFloat32);
  b.Tell(PolicyChanged{{.per_step = 1, .encoding = Encoding::kInt8}});
  EXPECT_EQ(b.engine.exchange()->terms().encoding, Encoding::kFloat32);
  b.Tell(PeerLost{kPeer});
  b.now += 20s;
  b.Tell(StepsMade{1});
  EXPECT_EQ(b.engine.exchange()->terms().encoding, Encoding::kInt8);
}

TEST(Engine, APolicyOfNoExchangesForgivesTheDebt) {
  Bench b(Side::kPassive, 1, {.per_step = 4});
  b.Tell(StepsMade{1});
  b.Tell(PolicyChanged{{.per_step = 0}});
  b.Tell(PolicyChanged{{.per_step = 1}});
  b.Tell(ViewChanged{{.epoch = 9, .side = Side::kActive, .neighbours = {{kOther, "c"}}}});
  EXPECT_FALSE(b.engine.exchange().has_value());
  b.Tell(StepsMade{1});
  EXPECT_TRUE(b.engine.exchange().has_value());
}

TEST(Engine, TheFirstChunkGoesWithTheOfferToWhomItHasJustCompletedOneWith) {
  Bench b(Side::kActive, /*chunks=*/1);
  const auto offer = [&] {
    b.now += 10s;
    b.Tell(StepsMade{1});
    return b.last.list[0].header.exchange;
  };
  ExchangeId id = offer();
  EXPECT_THAT(b.Sent(), ElementsAre(Kind::kOffer));
  b.Frame(Kind::kAccept, id);
  b.Frame(Kind::kChunk, id, 0, 40);
  b.Tell(ChunkMixed{});
  b.Frame(Kind::kDone, id);
  ASSERT_EQ(b.engine.counts().begun.completed, 1);

  id = offer();
  EXPECT_THAT(b.Sent(), ElementsAre(Kind::kOffer, Kind::kChunk));
  b.Frame(Kind::kBusy, id);
  EXPECT_EQ(b.engine.counts().begun.busy, 1);
  EXPECT_EQ(b.Count(EffectKind::kLetGo), 1u);  // of the snapshot
  offer();
  EXPECT_THAT(b.Sent(), ElementsAre(Kind::kOffer));
}

// Ends the exchange that a step of `b` or an offer to it has just begun, and whose model is a
// chunk.
void EndExchange(Bench& b, Duration took) {
  const ExchangeId id = b.engine.exchange()->terms().id;
  const MemberId peer = b.engine.exchange()->terms().peer;
  b.now += took;
  if (id.active == kSelf) b.Frame(Kind::kAccept, id, 0, 0, peer);
  b.Frame(Kind::kChunk, id, 0, 40, peer);
  b.Tell(ChunkMixed{});
  b.Frame(Kind::kDone, id, 0, 0, peer);
}

TEST(Engine, TheTrainerWaitsForAnExchangeAfterEachStepIfTheyAreShort) {
  Bench b(Side::kActive, /*chunks=*/1);
  const auto step = [&] {
    b.now += 160ms;
    b.Tell(StepsMade{1});
  };
  for (int i = 0; i < 40; ++i) {
    step();
    EndExchange(b, 5ms);
  }
  ASSERT_TRUE(b.engine.ExchangesFirst());
  step();
  EXPECT_TRUE(b.engine.OwesNeighbours());
  EndExchange(b, 5ms);
  EXPECT_FALSE(b.engine.OwesNeighbours());

  step();
  b.Frame(Kind::kBusy, b.engine.exchange()->terms().id);
  EXPECT_TRUE(b.engine.OwesNeighbours()) << "it asks again soon";
  b.now += 11ms;
  b.Tell(Tick{});
  EXPECT_FALSE(b.engine.OwesNeighbours()) << "no longer than a sixteenth of a step";

  step();
  b.Tell(StopBegun{});
  EXPECT_FALSE(b.engine.OwesNeighbours());
}

TEST(Engine, TheTrainerWaitsInVainForAFewStepsAtMost) {
  Bench b(Side::kActive, /*chunks=*/1);
  for (int i = 0; i < 40; ++i) {
    b.now += 160ms;
    b.Tell(StepsMade{1});
    EndExchange(b, 5ms);
  }
  b.Tell(ViewChanged{{.epoch = 2, .side = Side::kActive}});
  int waits = 0;
  for (int i = 0; i < 40; ++i) {
    b.now += 160ms;
    b.Tell(StepsMade{1});
    if (!b.engine.OwesNeighbours()) continue;
    ++waits;
    b.now = b.last.wake_at;
    b.Tell(Tick{});
    EXPECT_FALSE(b.engine.OwesNeighbours());
  }
  EXPECT_GT(waits, 0);
  EXPECT_LT(waits, 10);
}

TEST(Engine, TheTrainerDoesNotWaitForLongExchanges) {
  Bench b(Side::kActive, /*chunks=*/1);
  for (int i = 0; i < 40; ++i) {
    b.now += 160ms;
    b.Tell(StepsMade{1});
    EXPECT_FALSE(b.engine.OwesNeighbours());
    EndExchange(b, 20ms);
  }
}

TEST(Engine, APassiveMemberAsksForAnExchangeByRepeatingItsLastAccept) {
  Bench b(Side::kPassive, /*chunks=*/1);
  ExchangeId id{.active = kPeer, .counter = 0};
  for (int i = 0; i < 40; ++i) {
    ++id.counter;
    b.Frame(Kind::kOffer, id);
    EndExchange(b, 5ms);
    b.now += 160ms;
    b.Tell(StepsMade{1});
  }
  EXPECT_THAT(b.Sent(), ElementsAre(Kind::kAccept));
  EXPECT_EQ(b.last.list[0].header.exchange, id);
  EXPECT_TRUE(b.engine.OwesNeighbours());
  b.Tell(PeerLost{kPeer});
  b.now = b.last.wake_at;
  b.Tell(Tick{});
  EXPECT_FALSE(b.engine.OwesNeighbours());
}

TEST(Engine, AnActiveMemberOffersAnExchangeToWhomeverAsksForOne) {
  Bench b(Side::kActive, /*chunks=*/1);
  b.Tell(ViewChanged{{.epoch = 2, .side = Side::kActive, .neighbours = {{kPeer, "a"}, {3, "b"}}}});
  b.Tell(StepsMade{1});
  EndExchange(b, 5ms);
  ASSERT_FALSE(b.engine.exchange().has_value());
  for (const MemberId peer : {MemberId{3}, kPeer, MemberId{3}}) {
    b.Frame(Kind::kAccept, kMine, 0, 0, /*from=*/peer);
    ASSERT_TRUE(b.engine.exchange().has_value());
    EXPECT_EQ(b.engine.exchange()->terms().peer, peer);
    EndExchange(b, 5ms);
    EXPECT_FALSE(b.engine.exchange().has_value()) << "one for each time";
  }
}

constexpr uint32_t kSmall = Exchange::kSmallChunk;
constexpr uint32_t kWhole = 2 * kSmall;

// An engine of a store with two chunks and a rest, which may be halved.
Engine EngineWithSmallChunks(Side side) {
  Engine engine({.policy = {.star = true},  // makes no exchange in parts
                 .grid = {.elements = 2 * kWhole + 5, .chunk_elements = kWhole},
                 .has_small_chunks = true,
                 .round_trip = [](MemberId) { return 10us; }});
  engine.Step({}, IdentityChanged{kSelf});
  engine.Step({}, ViewChanged{{.epoch = 1, .side = side, .neighbours = {{kPeer, "a"}}}});
  return engine;
}

TEST(Engine, TheActiveSideSendsChunksOfTheSizeThatIsAccepted) {
  for (const uint32_t accepted : {kSmall, kWhole}) {
    Engine engine = EngineWithSmallChunks(Side::kActive);
    const bool small = accepted == kSmall;
    for (uint64_t counter = 1; counter <= 3; ++counter) {
      const Time now = Time{} + counter * 10s;
      const Effects offer = engine.Step(now, StepsMade{1});
      ASSERT_EQ(offer.list.at(0).header.kind, Kind::kOffer);
      EXPECT_EQ(offer.list[0].header.chunk_elements, small || counter == 1 ? kSmall : kWhole);
      const ExchangeId id = offer.list[0].header.exchange;
      const Effects sent = engine.Step(
          now,
          FrameArrived{kPeer, {.kind = Kind::kAccept, .exchange = id, .chunk_elements = accepted}});
      // The next ones go ahead of the answer.
      const Effect& chunk = counter == 1 ? sent.list.at(0) : offer.list.at(1);
      EXPECT_EQ(chunk.kind, EffectKind::kSendChunk);
      EXPECT_EQ(chunk.range.elements, small ? kSmall : kWhole);
      const uint32_t chunks = small ? 5 : 3;
      for (uint32_t i = 0; i < chunks; ++i) {
        const uint32_t bytes = i + 1 == chunks ? 20 : 4 * (small ? kSmall : kWhole);
        const Header header{
            .kind = Kind::kChunk, .chunk = i, .exchange = id, .payload_bytes = bytes};
        engine.Step(now, FrameArrived{kPeer, header});
        engine.Step(now, ChunkMixed{});
      }
      engine.Step(now, FrameArrived{kPeer, {.kind = Kind::kDone, .exchange = id}});
      EXPECT_EQ(engine.counts().completed, static_cast<int64_t>(counter));
    }
  }
}

TEST(Engine, ThePassiveSideAcceptsChunksOfTheSizeThatIsOffered) {
  for (const uint32_t offered : {kSmall, kWhole, 0u, 7u}) {
    Engine engine = EngineWithSmallChunks(Side::kPassive);
    const Effects accept = engine.Step(
        {}, FrameArrived{kPeer,
                         {.kind = Kind::kOffer, .exchange = kTheirs, .chunk_elements = offered}});
    ASSERT_EQ(accept.list.at(0).header.kind, Kind::kAccept);
    const uint32_t accepted = offered == kSmall ? offered : kWhole;
    EXPECT_EQ(accept.list[0].header.chunk_elements, accepted);
    EXPECT_EQ(accept.list.at(1).range.elements, accepted);
  }
}

TEST(Engine, ExchangesInPlaceWithWhomItReachesUntilThatIsLost) {
  Bench b(Side::kActive);
  b.Tell(PolicyChanged{{.encoding = Encoding::kInt8}});
  b.Tell(PeerReached{.peer = kPeer, .way = Exchange::Way::kInPlace});
  b.Tell(StepsMade{1});
  ASSERT_THAT(b.Sent(), ElementsAre(Kind::kOfferInPlace));
  EXPECT_EQ(b.last.list[0].header.encoding, Encoding::kFloat32);
  b.Frame(Kind::kAccept, kMine);
  EXPECT_EQ(b.Count(EffectKind::kAverage), 1u);
  b.Tell(ChunkMixed{{.distance_sq = 16, .norm_sq = 25}});
  b.Frame(Kind::kDone, kMine);
  EXPECT_EQ(b.engine.counts().begun.completed, 1);
  EXPECT_EQ(b.engine.counts().peer_distance, 4);

  for (const GossipEvent& lost :
       std::vector<GossipEvent>{PeerReached{.peer = kPeer}, PeerLost{kPeer}}) {
    b.Tell(PeerReached{.peer = kPeer, .way = Exchange::Way::kInPlace});
    b.Tell(lost);
    b.now += 10s;
    b.Tell(StepsMade{1});
    ASSERT_FALSE(b.Sent().empty());
    EXPECT_EQ(b.Sent()[0], Kind::kOffer);
    EXPECT_EQ(b.last.list[0].header.encoding, Encoding::kInt8);
    b.Frame(Kind::kRefuse, b.last.list[0].header.exchange);
    b.now += 10s;
  }
}

TEST(Engine, IsBusyUntilItsEndOfTheLinkIsReady) {
  Bench b(Side::kPassive);
  b.Frame(Kind::kOfferTogether, kTheirs);
  EXPECT_THAT(b.Sent(), ElementsAre(Kind::kBusy));
  b.Tell(PeerReached{.peer = kPeer, .way = Exchange::Way::kTogether});
  b.Frame(Kind::kOfferTogether, {kPeer, 5});
  EXPECT_THAT(b.Sent(), ElementsAre(Kind::kAccept));
  EXPECT_EQ(b.Count(EffectKind::kAverage), 1u);
  b.Frame(Kind::kDone, {kPeer, 5});  // faster than this end
  EXPECT_EQ(b.engine.counts().completed, 0);
  b.Tell(ChunkMixed{});
  EXPECT_EQ(b.engine.counts().completed, 1);
  EXPECT_EQ(b.Count(EffectKind::kLetGo), 1u);
}

TEST(Engine, WaitsLongerForALinkThatIsToConnect) {
  Bench b(Side::kPassive);
  b.Tell(PeerReached{.peer = kPeer, .way = Exchange::Way::kTogether, .connects = true});
  ExchangeId id = kTheirs;
  for (const Duration timeout : {AdaptiveTimeout::kMost, AdaptiveTimeout::kLeast}) {
    ++id.counter;
    b.Frame(Kind::kOfferTogether, id);
    EXPECT_EQ(b.last.wake_at, b.now + timeout);
    b.Tell(ChunkMixed{});
    b.Frame(Kind::kDone, id);
  }
  EXPECT_EQ(b.engine.counts().completed, 2);
}

TEST(Engine, AViewWaitsForTheEndOfTheExchangeAndAnOlderOneIsIgnored) {
  Bench b(Side::kPassive);
  b.Frame(Kind::kOffer, kTheirs);
  b.Tell(ViewChanged{{.epoch = 3, .side = Side::kActive, .neighbours = {{kOther, "c"}}}});
  b.Tell(ViewChanged{{.epoch = 2, .side = Side::kPassive, .neighbours = {}}});
  EXPECT_TRUE(b.engine.exchange().has_value());
  EXPECT_EQ(b.engine.counts().view_epoch, 1u);
  b.Frame(Kind::kAbort, kTheirs);
  EXPECT_EQ(b.engine.counts().view_epoch, 3u);
  EXPECT_EQ(b.Count(EffectKind::kSetAddress), 1u);
  EXPECT_EQ(b.Count(EffectKind::kForget), 0u);
  b.now += 2s;
  b.Tell(Tick{});
  EXPECT_EQ(b.Count(EffectKind::kForget), 1u);  // once our last word to it has left
}

TEST(Engine, ANeighbourThatComesBackIsToldNothingBeforeItHasOpenedANewStream) {
  Bench b(Side::kPassive, 20, {.pace = wire::Pace::kNeighbours, .per_step = 0});
  const ExchangeId greeting{kPeer, 0};
  b.Frame(Kind::kReady, greeting);
  EXPECT_THAT(b.Sent(), ElementsAre(Kind::kReady));
  b.Tell(ViewChanged{{.epoch = 2, .side = Side::kPassive, .neighbours = {}}});
  b.now += 2s;
  b.Tell(Tick{});
  ASSERT_EQ(b.Count(EffectKind::kForget), 1u);
  b.Tell(ViewChanged{{.epoch = 3, .side = Side::kPassive, .neighbours = {{kPeer, "a"}}}});
  EXPECT_THAT(b.Sent(), IsEmpty());
  b.Frame(Kind::kReady, greeting);
  EXPECT_THAT(b.Sent(), ElementsAre(Kind::kReady));
}

TEST(Engine, AnOfferFromThePartnerMeansThatTheOldExchangeIsOver) {
  Bench b(Side::kPassive);
  b.Frame(Kind::kOffer, kTheirs);
  b.Frame(Kind::kOffer, {kPeer, 5});
  EXPECT_EQ(b.engine.counts().torn, 1);
  EXPECT_EQ(b.Sent()[0], Kind::kAccept);
  EXPECT_EQ(b.engine.exchange()->terms().id, (ExchangeId{kPeer, 5}));
}

TEST(Engine, AfterStopNothingNewBeginsButWhatRunsEnds) {
  Bench b(Side::kPassive, 1);
  b.Frame(Kind::kOffer, kTheirs);
  b.Tell(StopBegun{});
  b.Frame(Kind::kChunk, kTheirs, 0, 40);
  b.Tell(ChunkMixed{});
  b.Frame(Kind::kDone, kTheirs);
  EXPECT_EQ(b.engine.counts().completed, 1);
  b.Frame(Kind::kOffer, {kPeer, 5});
  EXPECT_THAT(b.Sent(), ElementsAre(Kind::kRefuse));
}

TEST(Engine, WhenIdleWhatRunsEndsAndNothingNewBeginsUntilItIsAnotherMember) {
  Bench passive(Side::kPassive, 1);
  passive.Frame(Kind::kOffer, kTheirs);
  passive.Tell(IdleBegun{});
  passive.Frame(Kind::kChunk, kTheirs, 0, 40);
  passive.Tell(ChunkMixed{});
  passive.Frame(Kind::kDone, kTheirs);
  EXPECT_EQ(passive.engine.counts().completed, 1);
  passive.Frame(Kind::kOffer, {kPeer, 5});
  EXPECT_THAT(passive.Sent(), ElementsAre(Kind::kRefuse));

  Bench active(Side::kActive, 1);
  active.Tell(FinishBegun{});
  active.Frame(Kind::kBusy, kMine);
  active.Tell(IdleBegun{});
  active.now += 10s;
  active.Tell(Tick{});
  EXPECT_THAT(active.Sent(), IsEmpty());
  active.Tell(IdentityChanged{4});
  active.Tell(ViewChanged{{.epoch = 2, .side = Side::kActive, .neighbours = {{kPeer, "a"}}}});
  active.Tell(Starved{true});
  EXPECT_THAT(active.Sent(), ElementsAre(Kind::kOffer));
}

TEST(Engine, AScriptThatIsSetToExchangeRarelyDoesSoWhileItWaitsForBatches) {
  for (const bool rare : {false, true}) {
    Bench b(Side::kActive);
    b.Tell(HandedOver{.exchanges = 0, .rare = rare});
    b.Tell(Starved{true});
    EXPECT_EQ(b.Sent().empty(), rare);
  }
}

TEST(Engine, AloneItIsSettledOnceFinished) {
  Bench b(Side::kActive);
  b.Tell(ViewChanged{{.epoch = 2, .side = Side::kActive, .neighbours = {}}});
  EXPECT_FALSE(b.engine.counts().settled);
  b.Tell(FinishBegun{});
  EXPECT_TRUE(b.engine.counts().settled);
}

}  // namespace
}  // namespace grapevine::gossip
