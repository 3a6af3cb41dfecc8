#include <cmath>
#include <random>
#include <span>
#include <vector>

#include "gtest/gtest.h"
#include "operator/graph/planner.h"
#include "tests/simulation/job_world.h"
#include "worker/builtin/optimizer/sgd.h"

namespace grapevine::gossip {
namespace {

// Of a loss that is different for each member and step, and not quadratic.
float GradientOf(MemberId member, int step, size_t element, float weight) {
  std::mt19937 random(static_cast<uint32_t>((member * 1000 + step) * 1000 + element));
  return std::tanh(weight - std::normal_distribution<float>()(random));
}

// AllReduce-SGD, with which Lian et al. (ICML 2018) compare, sums gradients. Here members average
// the weights after each step, which is the same thing.
TEST(Paper, AveragingAllModelsAfterEachStepIsOneProcessWithTheMeanGradient) {
  const std::vector<MemberId> members = {1, 2, 3, 4};
  const optimizer::SgdOptions sgd{.learning_rate = 0.1f, .momentum = 0.9f, .weight_decay = 1e-3f};
  graph::Rng rng(1);
  JobWorld world({.seed = 1});
  world.SetGraph(graph::Plan(graph::Graph(), members, {.family = graph::Family::kRing}, rng).next);
  world.RunFor(5ms);
  world.MakeSteps();  // from equal models
  ASSERT_TRUE(world.RunUntilSettled(1s));

  std::vector<float> weights = world.WeightsOf(1);
  const size_t elements = weights.size();
  std::vector<float> momentum(elements);
  for (int step = 0; step < 100; ++step) {
    std::vector<float> mean(elements);
    for (size_t i = 0; i < elements; ++i) {
      for (const MemberId id : members) mean[i] += GradientOf(id, step, i, weights[i]) / 4;
    }
    optimizer::SgdUpdate(weights, momentum, mean, sgd, elements);
    for (const MemberId id : members) {
      world.MakeStep(id, [&](size_t offset, std::span<float> own, std::span<float> own_momentum) {
        std::vector<float> gradient;
        gradient.reserve(own.size());
        for (size_t i = 0; i < own.size(); ++i) {
          gradient.push_back(GradientOf(id, step, offset + i, own[i]));
        }
        optimizer::SgdUpdate(own, own_momentum, gradient, sgd, own.size());
      });
    }
    ASSERT_TRUE(world.RunUntilSettled(1s));
  }

  for (const MemberId id : members) {
    const std::vector<float> model = world.WeightsOf(id);
    double distance_sq = 0, norm_sq = 0;
    for (size_t i = 0; i < elements; ++i) {
      distance_sq += std::pow(static_cast<double>(model[i]) - static_cast<double>(weights[i]), 2);
      norm_sq += std::pow(static_cast<double>(weights[i]), 2);
    }
    EXPECT_LT(std::sqrt(distance_sq), 1e-5 * std::sqrt(norm_sq)) << id;
  }
}

}  // namespace
}  // namespace grapevine::gossip
