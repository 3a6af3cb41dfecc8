#include "tests/simulation/script_learning.h"

#include <algorithm>
#include <cmath>
#include <deque>
#include <memory>
#include <vector>

#include "base/check.h"
#include "tests/simulation/gossip_world.h"
#include "tests/simulation/student.h"
#include "tests/worker/script/imitated_weights.h"
#include "worker/script/extrapolation.h"
#include "worker/script/script_store.h"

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

// A script and its sidecar. Unless the script waits, it adds changes after its next step.
class SimulatedScript {
 public:
  SimulatedScript(MemberId id, uint64_t task, const SimulatedJob& job, const ExchangePlan& plan)
      : id_(id), job_(job), plan_(plan), student_(task, id), weights_(buffer_, coded()) {}

  std::unique_ptr<store::ParameterStore> MakeStore(const wire::ChunkGrid& grid) {
    auto store =
        std::make_unique<ScriptStore>(buffer_, grid.chunk_elements, grid.elements, coded());
    store_ = store.get();
    return store;
  }

  void Begin(gossip::GossipWorld& world) {
    world_ = &world;
    store_->Load(student_.weights());
    store_->WriteWeights();
    weights_.Take();
    BeginStep();
  }

  bool done() const { return steps_ == kSteps && !waits_; }

  void Advance(double rate) {
    if (holds_ && !world_->engine(id_).OwesNeighbours()) HandBack();
    if (waits_ || done() || world_->now() < step_ends_) return;
    student_.weights() = weights_.values;
    student_.Step(kBatch, rate * Schedule(steps_++));
    weights_.values = student_.weights();
    if (holds_) HandBack();
    AddChanges();
    if (steps_ % std::max(plan_.every, plan_.exchange_after) == 0) HandOver();
    BeginStep();
  }

  void Finish() {
    AddChanges();
    weights_.PutExactly();
    store_->AddUpdate({.chunks = store_->AllChunks()});
  }

 private:
  size_t coded() const { return job_.rounded ? Student::kWeights / kCodeBlock * kCodeBlock : 0; }

  void BeginStep() {
    const double factor = std::uniform_real_distribution(0.8, 1.2)(world_->random());
    step_ends_ = world_->now() + FromSeconds(factor * kCosts.step);
  }

  void HandOver() {
    merged_ = world_->engine(id_).NextPart();
    const Chunks chunks = merged_.value_or(store_->AllChunks());
    for (const uint32_t chunk : chunks) weights_.Put(store_->grid().RangeOf(chunk));
    store_->AddUpdate({.chunks = chunks,
                       .rounded = true,
                       .steps = std::max(plan_.every, plan_.exchange_after),
                       .goes_on = job_.extrapolates,
                       .exchange_steps = std::max(job_.link_steps, 1 / plan_.part)});
    holds_ = true;
    waits_ = plan_.wait > 0;
    world_->Tell(id_, gossip::HandedOver{.exchanges = plan_.exchanges,
                                         .asks = plan_.asks,
                                         .within = FromSeconds(plan_.hold),
                                         .script_waits = waits_,
                                         .step = FromSeconds(plan_.step),
                                         .part = merged_,
                                         .next_share = plan_.part});
  }

  void HandBack() {
    written_ = merged_ ? store_->MixedChunks() : store_->AllChunks();
    store_->WriteChanges(written_,
                         merged_ ? std::nullopt : std::optional(LookaheadSteps(kWorkers)));
    holds_ = false;
    if (!std::exchange(waits_, false)) return;
    AddChanges();
    BeginStep();
  }

  void AddChanges() {
    for (const uint32_t chunk : std::exchange(written_, {})) {
      weights_.Add(store_->grid().RangeOf(chunk));
    }
  }

  const MemberId id_;
  const SimulatedJob job_;
  const ExchangePlan plan_;
  gossip::GossipWorld* world_ = nullptr;
  ScriptStore* store_ = nullptr;
  Student student_;
  std::vector<float> buffer_ = std::vector<float>(Student::kWeights);
  ImitatedWeights weights_;
  ModelPart merged_;
  Chunks written_;
  int steps_ = 0;
  Time step_ends_{};
  bool holds_ = false;  // the sidecar, the buffer
  bool waits_ = false;  // the script, for the buffer
};

ExchangePlan PlanFor(const SimulatedJob& job) {
  ExchangeCosts costs = kCosts;
  costs.copy += job.copy_steps * costs.step;
  costs.exchange += job.link_steps * costs.step;
  costs.elements = 100'000'000;
  return PlanExchanges(costs, job.settings, kWorkers);
}

}  // namespace

double LossOfDdp(uint64_t task, double rate, double processes) {
  Student student(task, 0);
  for (int step = 0; step < kSteps; ++step) {
    student.Step(static_cast<int>(processes * kBatch), rate * Schedule(step));
  }
  return student.Loss();
}

double LossOfJob(uint64_t task, double rate, const SimulatedJob& job) {
  const ExchangePlan plan = PlanFor(job);
  const bool is_small = !job.rounded && job.link_steps == 0;
  const wire::ChunkGrid grid{Student::kWeights, is_small ? Student::kWeights : kCodeBlock};
  std::deque<SimulatedScript> scripts;
  for (MemberId id = 1; id <= kWorkers; ++id) scripts.emplace_back(id, task, job, plan);
  gossip::GossipWorld world(
      {.seed = task,
       .members = kWorkers,
       .grid = grid,
       .least_delay = 100us,
       .most_delay = 400us,
       .spread = 0,
       .make_store = [&](MemberId id) { return scripts[id - 1].MakeStore(grid); }});
  for (SimulatedScript& script : scripts) script.Begin(world);
  const size_t bytes = grid.elements * sizeof(float) + grid.chunks() * wire::kLeastHeaderBytes;
  for (MemberId a = 1; a <= kWorkers && job.link_steps > 0; ++a) {
    for (MemberId b = 1; b < a; ++b) {
      world.SetSpeed(a, b, static_cast<double>(bytes) / job.link_steps / kCosts.step);
    }
  }
  world.SetBipartite({1, 2, 3, 4}, {5, 6, 7, 8});
  while (!std::ranges::all_of(scripts, &SimulatedScript::done)) {
    for (SimulatedScript& script : scripts) script.Advance(rate * std::sqrt(kWorkers));
    world.RunFor(500us);
  }
  for (MemberId id = 1; id <= kWorkers; ++id) world.Tell(id, gossip::StopBegun{});
  world.RunFor(10s);
  for (SimulatedScript& script : scripts) script.Finish();
  GRAPEVINE_CHECK(world.violation().empty());
  Student average(task, 0);
  std::ranges::transform(world.Sums(), average.weights().begin(),
                         [](double sum) { return static_cast<float>(sum / kWorkers); });
  return average.Loss();
}

}  // namespace grapevine::script
