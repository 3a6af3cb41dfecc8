#pragma once

#include <algorithm>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "api/leave_reason.h"
#include "operator/coordinator/coordinator.h"
#include "operator/graph/invariants.h"
#include "operator/training_job/decide.h"
#include "operator/training_job/pods/make_pod.h"
#include "operator/training_job/policy/failure_policy.h"
#include "operator/training_job/status/learning.h"
#include "tests/manual_clock.h"
#include "tests/simulation/in_process_worker.h"

namespace grapevine::training_job {

namespace proto = topology::v1;

// An imitated worker that notes what it is asked for, and can stand still.
class FakeWorker final : public simulation::InProcessWorker {
 public:
  using InProcessWorker::InProcessWorker;

  void Note(const coordinator::HubMessage& message) {
    if (message.has_start()) starts.push_back(message.start());
    if (message.has_recall()) ++recalls;
    if (message.has_evaluate()) ++evaluations;
    if (message.has_write_checkpoint()) checkpoints.push_back(message.write_checkpoint());
    if (message.has_idle()) idle = true;
    if (message.has_stop()) stop_reason = message.stop().reason();
    if (message.has_finalize()) finalizes.push_back(message.finalize());
    if (message.has_evaluate_slice()) slices.push_back(message.evaluate_slice());
  }

  bool paused = false;  // neither reads nor speaks
  bool trains = true;

  std::vector<proto::Start> starts;
  int recalls = 0;
  int evaluations = 0;
  std::vector<proto::WriteCheckpoint> checkpoints;
  bool idle = false;
  std::string stop_reason;
  std::vector<proto::Finalize> finalizes;
  std::vector<proto::EvaluateSlice> slices;
};

// One job, its coordinator, its pods and its workers, over a clock that stands still between steps
// of 20 ms. The decisions are those of production; only the API server is left out.
class JobRig {
 public:
  static constexpr int64_t kSamples = FakeWorker::kSamples;  // ten batches a data epoch

  // `scripted`: each worker is the child of a script that trains a model of its own.
  explicit JobRig(int replicas, int epochs = 2, bool scripted = false)
      : coordinator(clock, [this](auto&) { due_ = true; }) {
    job.metadata.name = "digits";
    job.metadata.uid = "uid-1";
    job.metadata.generation = 1;
    job.spec.workers.replicas = replicas;
    job.spec.workers.max_replicas = 64;
    job.spec.scripted = scripted;
    job.spec.training.epochs = epochs;
    job.spec.training.batch_size = 32;
    Reconcile();
  }

  coordinator::JobKey key() const { return {job.metadata.name_space, job.metadata.name}; }
  coordinator::JobStats Stats() const { return coordinator.Stats(key()); }

  Observed Observe() {
    const bool scripted = job.spec.scripted;
    coordinator.EnsureJob(key(), {.uid = job.metadata.uid,
                                  .spec_json = "{}",
                                  .scripted = scripted,
                                  .batch_size = scripted ? 0 : job.spec.training.batch_size,
                                  .data_epochs = scripted ? 0 : job.spec.training.epochs,
                                  .has_centre = job.spec.algorithm == api::Algorithm::kApSgd,
                                  .guessing_loss = GuessingLoss(job.spec)});
    Observed observed{
        .job = job, .coordinator = coordinator.Observe(key()), .now = clock.Now(), .wall = wall};
    observed.gives_way_to = gives_way_to;
    for (const auto& worker : unhealthy) observed.coordinator.unhealthy.push_back(worker);
    for (auto& [name, pod] : pods) observed.pods.push_back(pod);
    MarkScriptEnds(observed);
    return observed;
  }

  void Reconcile() {
    due_ = false;
    last = Decide(Observe());
    if (last.directives.publish) {
      const auto degree = static_cast<size_t>(job.spec.graph.degree);
      const auto violations =
          graph::Violations(last.directives.publish->graph,
                            {.max_degree = last.repair_graph ? degree : 0,
                             .balanced = job.spec.algorithm != api::Algorithm::kApSgd});
      for (const std::string& text : violations) problems.push_back(text);
    }
    const uint64_t before = coordinator.Observe(key()).epoch;
    const uint64_t epoch = coordinator.Apply(key(), last.directives);
    coordinator.Record(key());
    if (coordinator.NoteRecorded(key())) due_ = true;
    if (epoch != before + (last.directives.publish ? 1 : 0)) problems.push_back("epoch jumped");
    for (const PodToDelete& pod : last.remove) DeletePod(pod.name);
    for (const PodToCreate& pod : last.create) {
      const std::string name = PodName(job.metadata.name, pod);
      if (pods.contains(name)) problems.push_back("a second pod " + name);
      pods[name] = {.name = name,
                    .uid = "uid-of-" + name,
                    .group = pod.group,
                    .slot = pod.slot,
                    .incarnation = pod.incarnation,
                    .state = WorkerPod::State::kRunning};
      if (starts_workers) StartWorker(name);
    }
    job.status = last.status;
    for (const JobEvent& event : last.events) events.push_back(event.reason);
    again_ = last.requeue_after ? clock.Now() + *last.requeue_after : Time::max();
  }

  FakeWorker& StartWorker(const std::string& pod) {
    workers.push_back(std::make_unique<FakeWorker>(
        FakeWorker::Pod{.name_space = job.metadata.name_space,
                        .job = job.metadata.name,
                        .name = pod,
                        .uid = "uid-of-" + pod,
                        .script_epochs = job.spec.scripted ? job.spec.training.epochs : 0}));
    workers.back()->Connect(coordinator);
    return *workers.back();
  }

  // kill -9: the stream breaks and the pod has failed.
  void Kill(FakeWorker& worker) {
    pods[worker.pod().name].state = WorkerPod::State::kFailed;
    due_ = true;
    worker.Disconnect(&coordinator);
    worker.paused = true;
  }

  void Leave(FakeWorker& worker, const std::string& reason) {
    proto::WorkerMessage message;
    message.mutable_leave()->set_reason(reason);
    if (worker.connected()) worker.Say(coordinator, message);
  }

  // Its program ends by itself.
  void End(FakeWorker& worker, WorkerPod::State how = WorkerPod::State::kSucceeded) {
    if (job.spec.scripted && how == WorkerPod::State::kSucceeded) Leave(worker, api::kScriptEnded);
    Kill(worker);
    pods[worker.pod().name].state = how;
  }

  void DeletePod(const std::string& name) {
    auto pod = pods.find(name);
    if (pod == pods.end()) return;
    pod->second.state = WorkerPod::State::kTerminating;
    due_ = true;
  }

  void Report(FakeWorker& worker) {
    if (const auto report = worker.Report()) worker.Say(coordinator, *report);
  }

  void Run(Duration time) {
    const Time end = clock.Now() + time;
    while (clock.Now() < end) Step();
  }
  template <typename Condition>
  bool RunUntil(Duration limit, Condition condition) {
    const Time end = clock.Now() + limit;
    while (clock.Now() < end && !condition()) Step();
    return condition();
  }

  std::vector<FakeWorker*> Members() {
    std::vector<FakeWorker*> members;
    const coordinator::Snapshot snapshot = coordinator.Observe(key());
    for (auto& view : snapshot.registrants) {
      if (!view.rules.member) continue;
      for (auto& worker : workers) {
        if (worker->member() == view.rules.id) members.push_back(worker.get());
      }
    }
    return members;
  }

  void Step();
  void Work(FakeWorker& worker);

  ManualClock clock;
  api::WallTime wall = api::WallTime(std::chrono::seconds(1'700'000'000));
  api::TrainingJob job;
  coordinator::Coordinator coordinator;
  std::map<std::string, WorkerPod> pods;
  std::vector<std::unique_ptr<FakeWorker>> workers;
  bool starts_workers = true;
  bool ends_deleted_pods = true;  // at once
  std::optional<controller::Request> gives_way_to;
  std::vector<api::UnhealthyWorker> unhealthy;  // added to the coordinator's
  Decision last;
  std::vector<std::string> events;
  std::vector<std::string> problems;  // rules that were broken on the way

 private:
  bool due_ = false;
  Time again_ = Time::max();
  int steps_ = 0;
};

inline void JobRig::Work(FakeWorker& worker) {
  if (worker.paused) return;
  if (worker.closed() && worker.connected()) {
    worker.Disconnect(&coordinator);
    if (!worker.stopped() && !worker.refused()) worker.Connect(coordinator);
  }
  if (!worker.connected()) return;
  worker.Answer(coordinator, [&](const coordinator::HubMessage& message) { worker.Note(message); });
  if (worker.stopped()) {
    if (!ends_deleted_pods) return;
    pods[worker.pod().name].state = WorkerPod::State::kSucceeded;
    return worker.Disconnect(&coordinator);
  }
  // A batch every 32 / rate seconds, at one step of 20 ms each at most.
  const int every = std::max(1, static_cast<int>(32 / worker.rate / 0.02 + 0.5));
  if (worker.trains && steps_ % every == 0) worker.Train(1);
  if (steps_ % 50 == 0 || (!worker.has_batches() && steps_ % 5 == 0)) Report(worker);
}

inline void JobRig::Step() {
  clock.Advance(20ms);
  wall += std::chrono::milliseconds(20);
  ++steps_;
  for (size_t i = 0; i < workers.size(); ++i) Work(*workers[i]);
  if (steps_ % 5 == 0) coordinator.Tick();
  for (int round = 0; round < 10 && (due_ || clock.Now() >= again_); ++round) Reconcile();
  if (!ends_deleted_pods) return;
  // A kubelet: who is being deleted goes in order.
  for (auto& [name, pod] : pods) {
    if (pod.state != WorkerPod::State::kTerminating) continue;
    for (auto& worker : workers) {
      if (worker->pod().name != name) continue;
      worker->Disconnect(&coordinator);
      worker->paused = true;
    }
  }
  const size_t before = pods.size();
  std::erase_if(pods, [](auto& p) { return p.second.state == WorkerPod::State::kTerminating; });
  if (pods.size() != before) due_ = true;
}

}  // namespace grapevine::training_job
