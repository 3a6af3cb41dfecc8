#include "worker/links/host_link.h"

#include <numeric>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/conformance/link_conformance.h"
#include "tests/worker/store/mix.h"

namespace grapevine::links {
namespace {

using State = Link::State;
using ::testing::Each;

// `first`, and one more from weight to weight.
void Fill(HostStore& store, float first) {
  for (uint32_t chunk = 0; chunk < store.chunks(); ++chunk) {
    std::vector<float> weights(store.ChunkElements(chunk));
    std::iota(weights.begin(), weights.end(), first + static_cast<float>(store.ChunkOffset(chunk)));
    store.LoadWeights(chunk, weights);
  }
}

// Each without what Fill adds to it.
std::vector<float> Firsts(const HostStore& store) {
  std::vector<float> weights(store.elements());
  store.Read(weights);
  for (size_t i = 0; i < weights.size(); ++i) weights[i] -= static_cast<float>(i);
  return weights;
}

std::pair<LinkedPair::End, LinkedPair::End> LinkOnHost(HostStore& inviter, HostStore& joiner) {
  std::string invitation;
  HostLinkMaker invites(inviter), joins(joiner);
  LinkedPair::End first = invites.Invite(joins.Location(), invitation);
  EXPECT_EQ(first->Advance(), State::kOpening);
  return {std::move(first), joins.Join(invitation)};
}

INSTANTIATE_TEST_SUITE_P(Host, LinkConformance, ::testing::Values(LinkKind{"Host", LinkOnHost}));

TEST(HostLink, BothEndsGetTheAverageOfEveryWeight) {
  // One piece, a part of one, several to a chunk, and chunks that end within a piece.
  for (const auto& [elements, chunk] : std::vector<std::pair<size_t, size_t>>{
           {1 << 16, 1 << 16}, {3, 10}, {1'000'001, 1 << 18}, {100'000, 7'001}}) {
    SCOPED_TRACE(elements);
    LinkedPair pair(LinkOnHost, elements, chunk);
    Fill(pair.stores[0], 1);
    Fill(pair.stores[1], 4);
    for (int exchange = 0; exchange < 3; ++exchange) {
      store::MixIn(pair.stores[0], 3);  // the first one is 3 below the other from then on
      pair.Average();
      for (int end : {0, 1}) {
        ASSERT_EQ(pair.ends[end]->Advance(), State::kReady);
        const float expected = exchange == 0 ? 4 : 4 + 1.5f * static_cast<float>(exchange);
        EXPECT_THAT(Firsts(pair.stores[end]), Each(expected));
        const double distance = exchange == 0 ? 0 : 3;
        EXPECT_NEAR(pair.ends[end]->sums().distance_sq,
                    distance * distance * static_cast<double>(elements), 1e-3);
      }
    }
  }
}

// Whoever is ahead must leave alone what either has still to mix.
TEST(HostLink, OneEndMayBeAheadOfTheOther) {
  LinkedPair pair(LinkOnHost, 20'000, 1'000);
  Fill(pair.stores[0], 1);
  Fill(pair.stores[1], 5);
  for (const auto& end : pair.ends) end->BeginAverage({});
  State states[2] = {State::kAveraging, State::kAveraging};
  while (states[0] == State::kAveraging || states[1] == State::kAveraging) {
    for (int end : {0, 1}) states[end] = pair.ends[end]->Advance();
  }
  for (const HostStore& store : pair.stores) EXPECT_THAT(Firsts(store), Each(3.0f));
}

TEST(HostLink, GoesAsFarAsEitherEndAllows) {
  LinkedPair pair(LinkOnHost, 20'000, 1'000);
  for (const auto& end : pair.ends) {
    end->BeginAverage({});
    end->Allow(0);
  }
  for (const size_t pieces : {0, 3, 10, 19, 20}) {
    pair.ends[pieces % 2]->Allow(1'000 * pieces);
    for (int turn = 0; turn < 20; ++turn) pair.ends[turn % 2]->Advance();
    for (const auto& end : pair.ends) EXPECT_EQ(end->mixed(), 1'000 * pieces);
  }
}

TEST(HostLink, AveragesTheMomentumOnlyIfAsked) {
  LinkedPair pair(LinkOnHost, 2'500, 1'000);
  pair.stores[0].LoadMomentum(2, std::vector<float>(500, 4));
  for (const bool momentum : {false, true}) {
    for (const auto& end : pair.ends) end->BeginAverage({.momentum = momentum});
    for (int turn = 0; turn < 20; ++turn) pair.ends[turn % 2]->Advance();
    std::vector<float> last(500);
    pair.stores[1].SnapshotMomentum(2, last);
    EXPECT_THAT(last, Each(momentum ? 2.0f : 0.0f));
    EXPECT_EQ(pair.ends[1]->sums().distance_sq, 0);
  }
}

TEST(HostLink, WaitsForNobodyWhoDoesNotCome) {
  LinkedPair pair(LinkOnHost, 1'000'000, 100'000);
  pair.ends[0]->BeginAverage({});
  EXPECT_EQ(pair.ends[0]->Advance(), State::kAveraging);
  pair.ends[1].reset();
  EXPECT_EQ(pair.ends[0]->Advance(), State::kAveraging);
  EXPECT_THAT(Weights(pair.stores[0]), Each(0.0f));
}

TEST(HostLink, JoinsStoresOfOneHostAlone) {
  HostStore store(10, 10);
  HostLinkMaker maker(store);
  std::string invitation;
  EXPECT_EQ(maker.Invite("host elsewhere", invitation), nullptr);
  EXPECT_EQ(maker.Join("1 2 3"), nullptr);
  EXPECT_EQ(maker.MostLinks(api::Transport::kGrpc), 0);
}

}  // namespace
}  // namespace grapevine::links
