#include "worker/gossip/link_fitter.h"

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "gtest/gtest.h"
#include "tests/worker/gossip/now_and_members.h"
#include "worker/gossip/engine.h"

namespace grapevine::gossip {
namespace {

// One end of exchanges in parts, of a model with 8 chunks of 256 weights.
struct PartsEnd {
  explicit PartsEnd(Side side)
      : engine({.policy = {.encoding = Encoding::kDelta3},
                .grid = {.elements = 2048, .chunk_elements = 256}}) {
    engine.Step(now, IdentityChanged{kSelf});
    engine.Step(now, ViewChanged{{.epoch = 1, .side = side, .neighbours = {{kPeer, "a"}}}});
  }

  Effects Arrive(Kind kind, uint32_t chunk, uint32_t bytes = 0, bool last = false) {
    const Header header{.kind = kind,
                        .encoding = offer.encoding,
                        .chunk = chunk,
                        .exchange = offer.exchange,
                        .payload_bytes = bytes,
                        .last = last};
    return engine.Step(now, FrameArrived{.peer = kPeer, .header = header});
  }
  void Accept(uint32_t chunk_elements) {
    const Header header{.kind = Kind::kAccept,
                        .encoding = offer.encoding,
                        .exchange = offer.exchange,
                        .chunk_elements = chunk_elements};
    engine.Step(now, FrameArrived{kPeer, header});
  }
  Effects Offer(wire::Part part) {
    return engine.Step(now, FrameArrived{.peer = kPeer, .header = offer, .part = part});
  }

  Time now = kNow;
  Engine engine;
  Header offer{.kind = Kind::kOffer,
               .encoding = Encoding::kDelta3,
               .exchange = {.active = kPeer, .counter = 1},
               .payload_bytes = sizeof(wire::Part),
               .chunk_elements = 256,
               .in_parts = true};
};

TEST(Parts, ADeltaIsOfferedFromTheSecondExchangeOnAndMustBeAcceptedAsItIs) {
  PartsEnd end(Side::kActive);
  end.offer = end.engine.Step(end.now, StepsMade{1}).list.at(0).header;
  EXPECT_EQ(end.offer.encoding, Encoding::kBFloat16);
  end.Accept(256);
  for (uint32_t chunk = 0; chunk < 8; ++chunk) {
    end.Arrive(Kind::kChunk, chunk, 512);
    end.engine.Step(end.now += 1ms, ChunkMixed{});
  }
  end.Arrive(Kind::kDone, 0);
  const Effect offer = end.engine.Step(end.now, StepsMade{1}).list.at(0);
  EXPECT_EQ(offer.header.encoding, Encoding::kDelta3);
  EXPECT_EQ(offer.part, (wire::Part{0, 8}));
  end.offer = offer.header;
  end.Accept(128);
  EXPECT_EQ(end.engine.counts().rejected, 1);
}

TEST(Parts, AnOfferOfAPartThatIsNotInTheModelIsRejected) {
  struct Case {
    wire::Part part;
    uint32_t bytes = 8, chunk_elements = 256;
    bool in_parts = true;
  };
  for (const Case& each : std::vector<Case>{{.part = {0, 9}},
                                            {.part = {3, 3}},
                                            {.part = {5, 2}},
                                            {.part = {0, 8}, .bytes = 4},
                                            {.bytes = 0},
                                            {.part = {0, 8}, .in_parts = false},
                                            {.bytes = 0, .in_parts = false},
                                            {.part = {0, 8}, .chunk_elements = 128},
                                            {.part = {0, 8}, .chunk_elements = 0}}) {
    PartsEnd end(Side::kPassive);
    end.offer.payload_bytes = each.bytes;
    end.offer.chunk_elements = each.chunk_elements;
    end.offer.in_parts = each.in_parts;
    EXPECT_EQ(end.Offer(each.part).list.at(0).header.kind, Kind::kAbort);
    EXPECT_EQ(end.engine.counts().rejected, 1);
  }
}

TEST(Parts, NoChunkOfADeltaIsSentOrMixedBeforeBothHaveTheScales) {
  PartsEnd end(Side::kPassive);
  const Effects answer = end.Offer({2, 5});
  ASSERT_EQ(answer.list.size(), 2u);
  EXPECT_EQ(answer.list[1].kind, Effect::Kind::kSendScales);
  EXPECT_EQ(answer.list[1].header.payload_bytes, 3u);
  end.Arrive(Kind::kChunk, 2, 96);
  EXPECT_EQ(end.engine.counts().rejected, 1);
}

TEST(Parts, ScalesOfAnotherLengthOrASecondTimeEndTheExchange) {
  for (const bool twice : {false, true}) {
    PartsEnd end(Side::kPassive);
    end.Offer({2, 5});
    if (twice) {
      end.Arrive(Kind::kScales, 0, 3);
      EXPECT_EQ(end.engine.Step(end.now, ChunkMixed{}).list.at(0).range.offset, 512u);
    }
    end.Arrive(Kind::kScales, 0, twice ? 3 : 4);
    EXPECT_FALSE(end.engine.exchange().has_value());
  }
}

TEST(Parts, OnlyThePartnersProgressRestartsTheDeadline) {
  PartsEnd end(Side::kPassive);
  end.Offer({2, 5});
  for (int i = 0; i < 100; ++i) end.engine.Step(end.now += 600ms, PeerProgressed{kPeer});
  EXPECT_TRUE(end.engine.exchange().has_value());
  for (int i = 0; i < 2; ++i) end.engine.Step(end.now += 600ms, PeerProgressed{kPeer + 1});
  EXPECT_FALSE(end.engine.exchange().has_value());
}

TEST(Parts, TheDistanceOfAPartStandsForTheWholeModel) {
  PartsEnd end(Side::kPassive);
  end.offer.encoding = Encoding::kFloat32;
  end.Offer({2, 7});
  for (const uint32_t chunk : {2, 3}) {
    end.Arrive(Kind::kChunk, chunk, 1024, /*last=*/chunk == 3);
    end.engine.Step(end.now, ChunkMixed{{.distance_sq = 2, .norm_sq = 8}});
  }
  end.Arrive(Kind::kDone, 0);
  EXPECT_EQ(end.engine.counts().models, 0.25);
  EXPECT_EQ(end.engine.counts().peer_distance, 4);
  EXPECT_EQ(end.engine.counts().weights_norm, 8);
}

TEST(Parts, AMemberThatLeavesHasPartedOnceEachChunkWasExchanged) {
  PartsEnd end(Side::kPassive);
  end.offer.encoding = Encoding::kFloat32;
  end.engine.Step(end.now, LeaveBegun{});
  for (const uint32_t first : {0, 0, 4}) {
    EXPECT_FALSE(end.engine.counts().parted);
    end.Offer({first, first + 4});
    for (uint32_t chunk = first; chunk < first + 4; ++chunk) {
      end.Arrive(Kind::kChunk, chunk, 1024);
      end.engine.Step(end.now, ChunkMixed{});
    }
    end.Arrive(Kind::kDone, 0);
  }
  EXPECT_TRUE(end.engine.counts().parted);
}

// An active member with 20 M weights, whose peer answers at the speed of a link and a processor.
struct LargeModel {
  static constexpr wire::ChunkGrid kGrid{.elements = 320 << 16, .chunk_elements = 1 << 18};

  // Runs `count` exchanges. Returns a letter for each: F for the whole model in Float32, f for a
  // part of it, 4 and 3 for the Deltas.
  std::string Run(int count) {
    std::string letters;
    while (std::ssize(letters) < count) letters += RunOne();
    return letters;
  }

  char RunOne() {
    Exchange::Terms terms{.peer = kPeer, .begun_here = true};
    fitter.Fit(policy, step, terms);
    Effects effects;
    Time now = kNow;
    Exchange exchange(terms, kGrid, now, 60s, effects);
    const auto arrive = [&](Kind kind, uint32_t chunk, size_t bytes) {
      const Header header{.kind = kind,
                          .encoding = terms.encoding,
                          .chunk = chunk,
                          .payload_bytes = static_cast<uint32_t>(bytes),
                          .chunk_elements = effects.list.at(0).header.chunk_elements};
      EXPECT_TRUE(exchange.OnFrame(now, header, {}, effects));
      if (bytes > 0) exchange.OnMixed({}, effects);
    };
    arrive(Kind::kAccept, 0, 0);
    const bool delta = wire::IsDelta(terms.encoding);
    if (delta) arrive(Kind::kScales, 0, effects.list.back().header.payload_bytes);
    const size_t bytes = wire::PayloadBytes(terms.encoding, exchange.chunk_elements());
    const double coding = delta
                              ? ToSeconds(coding_time) *
                                    static_cast<double>(exchange.chunk_elements()) / kGrid.elements
                              : 0;
    while (exchange.state() == Exchange::State::kStreaming) {
      now += FromSeconds(std::max(static_cast<double>(bytes) * 8 / bits_per_second, coding));
      arrive(Kind::kChunk, exchange.mixed().end, bytes);
    }
    now += std::exchange(stall, {});
    arrive(Kind::kDone, 0, 0);
    fitter.OnEnded(exchange);
    longest = std::max(longest, now - kNow);
    if (delta) return terms.encoding == Encoding::kDelta4 ? '4' : '3';
    return exchange.MixedElements() == kGrid.elements ? 'F' : 'f';
  }

  double bits_per_second = 1e9;  // Float32 takes 671 ms, and Delta4 84 ms
  Duration step = 100ms;
  Duration coding_time = 20ms;  // of the whole model in a Delta
  Duration stall{};             // in the next exchange
  wire::ExchangePolicy policy{.encoding = std::nullopt};
  LinkFitter fitter{kGrid, 1s};
  Duration longest{};
};

std::string Times(size_t count, char letter) { return std::string(count, letter); }

TEST(FastLinks, Delta4IsUsedWhereFloat32TakesMoreThanHalfAStep) {
  LargeModel model;
  EXPECT_EQ(model.Run(64), "ff" + Times(62, '4'));
  model.longest = {};
  EXPECT_EQ(model.Run(1), "f");
  EXPECT_LT(model.longest, 110ms);
  EXPECT_EQ(model.fitter.slowest()->encoding, Encoding::kDelta4);
  EXPECT_EQ(model.fitter.slowest()->bytes_per_second, 0) << "the link is not thin";
  EXPECT_EQ(model.Run(64), Times(63, '4') + "f");
}

TEST(FastLinks, Float32StaysWhereItIsShortOrNamed) {
  const std::vector<LargeModel> models = {
      {.step = 1400ms},
      {.step = 0s},  // not known
      {.bits_per_second = 40e9, .step = 1ms, .coding_time = 1ms},
      {.policy = {.per_step = 1.0 / 16, .encoding = std::nullopt}},
      {.policy = {.encoding = Encoding::kFloat32}},
      {.policy = {.pace = wire::Pace::kNeighbours, .encoding = std::nullopt}}};
  for (LargeModel model : models) {
    model.Run(1);
    EXPECT_EQ(model.Run(130), Times(130, 'F'));
  }
}

TEST(FastLinks, Delta4IsKeptOnlyWhileItIsClearlyFaster) {
  LargeModel model{.bits_per_second = 10e9, .coding_time = 60ms};  // Float32 takes 67 ms
  EXPECT_EQ(model.Run(64), "FF4F4" + Times(59, 'F'));
  EXPECT_EQ(model.Run(64), "4" + Times(63, 'F'));
  model.coding_time = 20ms;  // cores have become free
  EXPECT_EQ(model.Run(64), Times(64, '4'));
}

TEST(FastLinks, SlowCodingDoesNotMakeALinkThin) {
  LargeModel model{.coding_time = 400ms};  // 200 Mbit/s of codes
  EXPECT_EQ(model.Run(60), "ff" + Times(58, '4'));
  EXPECT_EQ(model.fitter.slowest()->bytes_per_second, 0);
}

TEST(FastLinks, ASingleStallChangesNoEncoding) {
  LargeModel floats{.bits_per_second = 25e9, .stall = 300ms};
  EXPECT_EQ(floats.Run(10), "Ff" + Times(8, 'F'));
  floats.stall = 300ms;
  EXPECT_EQ(floats.Run(10), Times(10, 'F'));

  LargeModel deltas;
  deltas.Run(10);
  deltas.stall = 900ms;
  EXPECT_EQ(deltas.Run(10), "4f" + Times(8, '4'));
}

TEST(FastLinks, TheChoiceFollowsTheLink) {
  LargeModel model;
  model.Run(10);
  model.bits_per_second = 25e9;
  EXPECT_EQ(model.Run(60), Times(54, '4') + "f" + Times(5, 'F'));
  model.bits_per_second = 1e9;
  EXPECT_EQ(model.Run(10), "FF" + Times(8, '4'));
  model.bits_per_second = 50e6;  // the whole model in Float32 would take 13 s
  EXPECT_EQ(model.Run(10), "4ff" + Times(7, '3'));
  EXPECT_LT(model.longest, 2s);
  EXPECT_NEAR(model.fitter.slowest()->bytes_per_second, 50e6 / 8, 1e5);
}

}  // namespace
}  // namespace grapevine::gossip
