// What "Asynchronous Decentralized Parallel Stochastic Gradient Descent" (Lian et al., ICML 2018)
// measures on many machines, in simulated time: stragglers, slow links, and how equal the models of
// many members stay.

#include <cmath>
#include <numeric>
#include <random>
#include <vector>

#include "gtest/gtest.h"
#include "operator/graph/planner.h"
#include "tests/short_tests.h"
#include "tests/simulation/job_world.h"

namespace grapevine::gossip {
namespace {

using graph::Family;
using wire::Pace;

constexpr Duration kStep = 10ms;
constexpr wire::ChunkGrid kOneChunk{.elements = 50, .chunk_elements = 50};

std::vector<MemberId> FirstIds(size_t count) {
  std::vector<MemberId> ids(count);
  std::iota(ids.begin(), ids.end(), 1);
  return ids;
}

graph::Graph GraphOf(size_t members, Family family) {
  graph::Rng rng(members);
  return graph::Plan({}, FirstIds(members), {.family = family, .degree = 8}, rng).next;
}

// Steps per second of 16 members, of which the last is `slow` times as slow as the others.
double StepsPerSecond(Pace pace, int slow) {
  JobWorld world({.seed = 1,
                  .grid = kOneChunk,
                  .policy = {.pace = pace, .per_step = pace == Pace::kFree ? 1. : 0.},
                  .most_delay = 200us});
  world.SetGraph(GraphOf(16, pace == Pace::kNeighbours ? Family::kRing : Family::kAuto));
  world.RunFor(5ms);
  int64_t steps = 0;
  world.Train(FirstIds(16),
              {.step_time = [=](MemberId id) { return kStep * (id == 16 ? slow : 1); },
               .end = [&](MemberId, store::HostStore&) { ++steps; }});
  const Duration time = 50 * slow * kStep;
  world.RunFor(time);
  return static_cast<double>(steps) / ToSeconds(time);
}

TEST(SimulatedTime, OnlyAdPsgdIsNotHeldUpByOneSlowMember) {
  for (const Pace pace : {Pace::kNeighbours, Pace::kEveryone}) {
    EXPECT_GE(StepsPerSecond(Pace::kFree, 10), 8 * StepsPerSecond(pace, 10));
    EXPECT_GE(StepsPerSecond(Pace::kFree, 100), 75 * StepsPerSecond(pace, 100));
  }
}

// The mean squared distance from the mean at which members stay that make equally large,
// independent updates, if each active one makes so many exchanges for each. An exchange W turns the
// models' covariance C into W C W. So it is sigma^2/n times the sum of 1/l + 1/(mean l) - 1/2 over
// the eigenvalues l > 0 of the Laplacian, weighted with exchanges a step. The half is what active
// members save by exchanging right after a step.
double PredictedVariance(const graph::Graph& graph, double exchanges, double sigma_sq) {
  const size_t n = graph.size();
  // With 1 in place of the eigenvalue 0. Then the sum is that of the inverse's diagonal less 1.
  std::vector<std::vector<double>> m(n, std::vector<double>(n, 1 / static_cast<double>(n)));
  for (const graph::Edge& edge : graph.Edges()) {
    const size_t a = graph.Find(edge.active) - graph.members().data();
    const size_t p = graph.Find(edge.passive) - graph.members().data();
    const double weight = exchanges / static_cast<double>(graph.NeighboursAt(a).size());
    m[a][a] += weight;
    m[p][p] += weight;
    m[a][p] -= weight;
    m[p][a] -= weight;
  }
  // Cholesky: m = l l^T, so the inverse's diagonal adds up to the squares of the inverse of l.
  for (size_t i = 0; i < n; ++i) {
    for (size_t j = 0; j <= i; ++j) {
      const double sum = std::inner_product(m[i].begin(), m[i].begin() + static_cast<ptrdiff_t>(j),
                                            m[j].begin(), 0.0);
      m[i][j] = i == j ? std::sqrt(m[i][i] - sum) : (m[i][j] - sum) / m[j][j];
    }
  }
  double trace = 0;
  for (size_t column = 0; column < n; ++column) {
    std::vector<double> x(n);
    for (size_t i = column; i < n; ++i) {
      const double sum = std::inner_product(x.begin() + static_cast<ptrdiff_t>(column),
                                            x.begin() + static_cast<ptrdiff_t>(i),
                                            m[i].begin() + static_cast<ptrdiff_t>(column), 0.0);
      x[i] = ((i == column ? 1 : 0) - sum) / m[i][i];
      trace += x[i] * x[i];
    }
  }
  const auto members = static_cast<double>(n);
  const double mean = members * exchanges / (members - 1);
  return sigma_sq / members * (trace - 1 + (members - 1) * (1 / mean - 0.5));
}

struct Measured {
  double variance = 0;   // on average over the second half of the steps
  double exchanges = 0;  // of an active member for each of its steps
};

Measured Measure(JobWorld& world, const graph::Graph& graph, int steps) {
  world.SetGraph(graph);
  for (const MemberId id : world.living()) {
    world.store(id).Load(std::vector<float>(world.store(id).elements()));
  }
  world.RunFor(1ms);
  // So that exchanges are as random as the prediction has them.
  std::exponential_distribution<double> length(1 / ToSeconds(kStep));
  world.Train(world.living(),
              {.step_time = [&](MemberId) { return FromSeconds(length(world.random())); }});
  Measured measured;
  for (int step = 0; step < steps; ++step) {
    world.RunFor(kStep);
    const int first = steps / 2;
    if (step >= first) measured.variance += world.Variance() / (steps - first);
  }
  for (const MemberId id : world.living()) {
    measured.exchanges += static_cast<double>(world.engine(id).counts().begun.completed) / steps /
                          static_cast<double>(graph.CountOf(api::Side::kActive));
  }
  return measured;
}

TEST(SimulatedTime, ModelsStayAsEqualAsTheGraphPredicts) {
  struct Row {
    size_t members;
    Family family;
    int steps;
  };
  for (const Row& row :
       {Row{16, Family::kComplete, 400}, Row{64, Family::kRandomRegular, 200},
        Row{256, Family::kRandomRegular, 100}, Row{1024, Family::kRandomRegular, 40}}) {
    if (row.members > 64 && ShortTests()) break;
    JobWorld world(
        {.seed = 1, .grid = kOneChunk, .policy = {}, .least_delay = 20us, .most_delay = 100us});
    const graph::Graph graph = GraphOf(row.members, row.family);
    const Measured measured = Measure(world, graph, row.steps);
    EXPECT_GT(measured.exchanges, 0.8);
    const double sigma_sq = 50 * std::pow(double{JobWorld::kMostChange}, 2) / 3;
    const double predicted = PredictedVariance(graph, measured.exchanges, sigma_sq);
    EXPECT_NEAR(measured.variance / predicted, 1, 0.05) << row.members;
  }
}

// The mean squared distance from the mean at which 16 members begin to compute gradients.
double VarianceAtGradients(Pace pace, bool trainer_waits) {
  JobWorld world({.seed = 1,
                  .grid = kOneChunk,
                  .policy = {.pace = pace, .per_step = pace == Pace::kFree ? 1. : 0.},
                  .trainer_waits = trainer_waits,
                  .least_delay = 20us,
                  .most_delay = 100us});
  world.SetGraph(GraphOf(16, pace == Pace::kNeighbours ? Family::kRing : Family::kAuto));
  world.RunFor(5ms);
  double sum = 0;
  int steps = 0;
  const auto begin = [&](MemberId, const store::HostStore& store) {
    std::vector<float> weights(store.elements());
    store.Read(weights);
    const std::vector<double> mean = world.MeanWeights();
    for (size_t i = 0; i < mean.size(); ++i) sum += std::pow(weights[i] - mean[i], 2);
    ++steps;
  };
  world.Train(
      FirstIds(16),
      {.step_time =
           [&](MemberId) { return kStep + Duration(world.random()() % Duration(1ms).count()); },
       .begin = begin});
  world.RunFor(100 * kStep);
  sum = steps = 0;  // the models were random
  world.RunFor(200 * kStep);
  return sum / steps;
}

TEST(SimulatedTime, ModelsAreMoreEqualIfMembersExchangeBeforeTheNextGradient) {
  for (const Pace pace : {Pace::kFree, Pace::kNeighbours}) {
    const double before = VarianceAtGradients(pace, true),
                 during = VarianceAtGradients(pace, false);
    EXPECT_LT(before, 0.5 * during) << before << " " << during;
  }
}

// Two zones of 16. Between them an exchange takes ten times as long as within one, and some steps.
TEST(SimulatedTime, FarMembersCostLittle) {
  const graph::Graph graph = GraphOf(32, Family::kComplete);
  std::vector<int> zones(33), of_side(2);
  for (const graph::Member& member : graph.members()) {
    zones[member.id] = ++of_side[member.side == api::Side::kActive] % 2;
  }
  const auto variance = [&](int far) {
    JobWorld world(
        {.seed = 1,
         .grid = kOneChunk,
         .policy = {},
         .least_delay = 1000us,
         .most_delay = 1500us,
         .distance = [&, far](MemberId a, MemberId b) { return zones[a] == zones[b] ? 1 : far; }});
    return Measure(world, graph, 400).variance;
  };
  EXPECT_LT(variance(10) / variance(1), 2);  // 3.2 if all neighbours are picked equally often
}

}  // namespace
}  // namespace grapevine::gossip
