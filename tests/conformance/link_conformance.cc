#include "tests/conformance/link_conformance.h"

#include <atomic>
#include <cmath>
#include <limits>
#include <thread>
#include <tuple>

#include "tests/worker/store/mix.h"

namespace grapevine::links {

LinkedPair::LinkedPair(Connect connect, size_t elements, size_t chunk)
    : stores{{elements, chunk}, {elements, chunk}} {
  std::tie(ends[0], ends[1]) = connect(stores[0], stores[1]);
}

void LinkedPair::Average(api::Encoding encoding) {
  std::vector<std::jthread> threads;
  for (const End& end : ends) {
    threads.emplace_back([&end, encoding] {
      end->BeginAverage({encoding});
      while (end->Advance() == Link::State::kAveraging) {
      }
    });
  }
}

std::vector<float> Weights(const HostStore& store) {
  std::vector<float> weights(store.elements());
  store.Read(weights);
  return weights;
}

namespace {

TEST_P(LinkConformance, WhatIsAddedMeanwhileIsKept) {
  LinkedPair pair(GetParam().connect, 50'000, 10'000);
  std::atomic<bool> stop = false;
  int added = 0;
  std::jthread trainer([&] {
    for (; !stop; ++added) store::MixIn(pair.stores[0], 1.0f / 64);
  });
  for (int exchange = 0; exchange < 100; ++exchange) pair.Average();
  stop = true;
  trainer.join();
  const auto a = Weights(pair.stores[0]), b = Weights(pair.stores[1]);
  for (size_t i = 0; i < a.size(); ++i) {
    ASSERT_NEAR(a[i] + b[i], static_cast<float>(added) / 64, 1e-3 * added) << i;
  }
}

TEST_P(LinkConformance, WhatIsNotFiniteStaysWhereItIs) {
  LinkedPair pair(GetParam().connect, 10, 10);
  std::vector<float> broken(10, 2);
  broken[3] = std::numeric_limits<float>::infinity();
  pair.stores[0].LoadWeights(0, broken);
  pair.Average();
  broken.assign(10, 1);
  broken[3] = 0;
  EXPECT_EQ(Weights(pair.stores[1]), broken);
  for (const auto& end : pair.ends) EXPECT_TRUE(std::isnan(end->sums().distance_sq));
}

}  // namespace
}  // namespace grapevine::links
