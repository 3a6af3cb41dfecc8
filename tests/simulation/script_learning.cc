#include "tests/simulation/script_learning.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <vector>

#include "base/check.h"
#include "tests/simulation/gossip_world.h"
#include "tests/simulation/student.h"
#include "worker/script/merge.h"

namespace grapevine::script {
namespace {

using gossip::MemberId;

constexpr uint32_t kWorkers = 8;
constexpr int kSteps = 300;
constexpr int kWarmUp = 30;
constexpr int kBatch = 4;
constexpr ExchangeCosts kCosts{.step = 0.1,
                               .copy = 0.0005,
                               .merge = 0.0005,
                               .merge_cpu = 0.0005,
                               .exchange = 0.001,
                               .exchange_cpu = 0.001,
                               .idle_cores = 1};

double Schedule(int step) {
  return std::min((step + 1.0) / kWarmUp, static_cast<double>(kSteps - step) / (kSteps - kWarmUp));
}

// A script and its sidecar. The script waits for the exchanges of each hand-over.
class SimulatedScript {
 public:
  SimulatedScript(gossip::GossipWorld& world, MemberId id, uint64_t task, const ExchangePlan& plan)
      : world_(world), id_(id), plan_(plan), student_(task, id), buffer_(student_.weights()) {
    AddUpdate(world_.store(id_), buffer_);
    WriteWeights(world_.store(id_), buffer_);
    BeginStep();
  }

  bool done() const { return steps_ == kSteps && !waits_; }

  void Advance(double rate) {
    if (waits_) {
      if (!world_.engine(id_).OwesNeighbours()) TakeChanges();
    } else if (!done() && world_.now() >= step_ends_) {
      student_.Step(kBatch, rate * Schedule(steps_++));
      steps_ % plan_.every == 0 ? HandOver() : BeginStep();
    }
  }

 private:
  void BeginStep() {
    const double factor = std::uniform_real_distribution(0.8, 1.2)(world_.random());
    step_ends_ = world_.now() + FromSeconds(factor * kCosts.step);
  }

  void HandOver() {
    buffer_ = student_.weights();
    AddUpdate(world_.store(id_), buffer_);
    world_.Tell(id_, gossip::StepsMade{1});
    world_.Tell(id_, gossip::HandedOver{.exchanges = plan_.exchanges,
                                        .asks = plan_.asks,
                                        .within = FromSeconds(plan_.hold),
                                        .script_waits = true,
                                        .step = FromSeconds(plan_.step)});
    waits_ = true;
  }

  void TakeChanges() {
    WriteChanges(world_.store(id_), buffer_, Lookahead(kWorkers, plan_.every), buffer_.size());
    std::ranges::transform(student_.weights(), buffer_, student_.weights().begin(), std::plus());
    waits_ = false;
    BeginStep();
  }

  gossip::GossipWorld& world_;
  const MemberId id_;
  const ExchangePlan plan_;
  Student student_;
  std::vector<float> buffer_;
  int steps_ = 0;
  Time step_ends_{};
  bool waits_ = false;
};

}  // namespace

double LossOfDdp(uint64_t task, double rate, double processes) {
  Student student(task, 0);
  for (int step = 0; step < kSteps; ++step) {
    student.Step(static_cast<int>(processes * kBatch), rate * Schedule(step));
  }
  return student.Loss();
}

double LossOfJob(uint64_t task, double rate, const ExchangeSettings& settings) {
  const ExchangePlan plan = PlanExchanges(kCosts, settings, kWorkers);
  GRAPEVINE_CHECK(plan.wait > 0);
  gossip::GossipWorld world(
      {.seed = task,
       .members = kWorkers,
       .grid = {.elements = Student::kWeights, .chunk_elements = Student::kWeights},
       .least_delay = 100us,
       .most_delay = 400us,
       .spread = 0});
  std::vector<SimulatedScript> scripts;
  for (MemberId id = 1; id <= kWorkers; ++id) scripts.emplace_back(world, id, task, plan);
  world.SetBipartite({1, 2, 3, 4}, {5, 6, 7, 8});
  while (!std::ranges::all_of(scripts, &SimulatedScript::done)) {
    for (SimulatedScript& script : scripts) script.Advance(rate * std::sqrt(kWorkers));
    world.RunFor(500us);
  }
  world.RunFor(1s);
  GRAPEVINE_CHECK(world.violation().empty());
  Student average(task, 0);
  std::ranges::transform(world.Sums(), average.weights().begin(),
                         [](double sum) { return static_cast<float>(sum / kWorkers); });
  return average.Loss();
}

}  // namespace grapevine::script
