#include "operator/training_job/view_reconciler.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "api/checkpoint_file.h"
#include "api/validation.h"
#include "api/worker_group.h"
#include "base/check.h"
#include "base/log.h"
#include "operator/graph/invariants.h"
#include "operator/graph/mixing.h"
#include "operator/graph/planner.h"
#include "operator/training_job/pods/checkpoint_volume.h"
#include "operator/training_job/pods/lost_nodes.h"
#include "operator/training_job/pods/pod_reader.h"
#include "operator/training_job/policy/elasticity.h"
#include "operator/training_job/policy/failure_policy.h"
#include "operator/training_job/policy/gang_admission.h"
#include "operator/training_job/policy/node_preference.h"
#include "operator/training_job/status/learning.h"

namespace grapevine::training_job {
namespace {

// Every graph passes through here on its way to the members: this is its last check.
uint64_t ApplyChecked(coordinator::Coordinator& coordinator, const coordinator::JobKey& job,
                      const coordinator::Directives& directives,
                      const graph::Invariants& invariants) {
  if (directives.publish) {
    const auto violations = graph::Violations(directives.publish->graph, invariants);
    for (const std::string& violation : violations) {
      LogError("internal error: the graph of job {} violates an invariant: {}", job.name,
               violation);
    }
    GRAPEVINE_CHECK(violations.empty());
  }
  return coordinator.Apply(job, directives);
}

std::string SpecForWorkers(const api::TrainingJobSpec& spec) {
  nlohmann::json whole = api::ToJson(spec);
  nlohmann::json seen;
  for (const char* field : {"algorithm", "training", "script", "exchange", "checkpoint"}) {
    if (whole.contains(field)) seen[field] = std::move(whole[field]);
  }
  // The coordinator decides when and how one is written.
  for (const char* field : {"everySeconds", "selfContained"}) seen["checkpoint"].erase(field);
  return seen.dump();
}

coordinator::JobConfig ConfigOf(const api::TrainingJob& job) {
  coordinator::JobConfig config{
      .uid = job.metadata.uid,
      .spec_json = SpecForWorkers(job.spec),
      .replicas = api::AllReplicas(job.spec),
      .scripted = job.spec.scripted,
      .averages_at_once = job.spec.algorithm == api::Algorithm::kAllReduce,
      .has_centre = job.spec.algorithm == api::Algorithm::kApSgd,
      .guessing_loss = GuessingLoss(job.spec),
      .failure_policy = job.spec.failure_policy,
      .self_contained = job.spec.checkpoint.self_contained,
      .world_size = api::WorldSizeOf(job),
      .even_shares = job.spec.script.even_shares.value_or(false)};
  if (!job.spec.checkpoint.path.empty()) {
    const std::string file = api::CheckpointFile(job.spec.checkpoint.path, job.metadata.uid, 0);
    config.checkpoint_folder = file.substr(0, file.rfind('/') + 1);
  }
  if (!job.spec.scripted) {
    config.batch_size = job.spec.training.batch_size;
    config.data_epochs = job.spec.training.epochs;
  }
  return config;
}

// `job` has been through `mutate_spec`.
void AddRun(const api::TrainingJob& job, coordinator::JobConfig& config) {
  config.first_weights = job.spec.first_weights;
  if (config.checkpoint_folder.empty()) return;
  // TensorBoard shows this path as the run's name.
  config.curves_folder = config.checkpoint_folder + api::kCurvesFolder + "/" +
                         (job.spec.run_name.empty() ? job.metadata.name : job.spec.run_name);
}

}  // namespace

absl::StatusOr<controller::Result> ViewReconciler::Reconcile(const controller::Request& request) {
  const std::shared_ptr<JobMemory> memory = Find(request);
  const std::optional<Decided> decided = memory ? Decide(*memory) : std::nullopt;
  return controller::Result{decided ? decided->decision.members_again : std::nullopt};
}

std::shared_ptr<JobMemory> ViewReconciler::Find(const controller::Request& request) {
  MutexLock lock(mutex_);
  const auto found = memories_.find(request);
  return found == memories_.end() ? nullptr : found->second;
}

std::shared_ptr<JobMemory> ViewReconciler::MemoryOf(const controller::Request& request,
                                                    const std::string& uid) {
  std::shared_ptr<JobMemory> memory = Find(request);
  if (memory && memory->uid == uid) return memory;
  Forget(request, "the job was replaced by a new one of the same name");
  MutexLock lock(mutex_);
  return memories_[request] = std::make_shared<JobMemory>(request, uid);
}

void ViewReconciler::Forget(const controller::Request& request, const std::string& reason) {
  const std::shared_ptr<JobMemory> memory = Find(request);
  if (!memory) return;  // nor does the coordinator know the job
  {
    MutexLock lock(memory->mutex);
    parts_.coordinator->Forget(memory->key(), reason);
  }
  MutexLock lock(mutex_);
  memories_.erase(request);
  gang_queue_.Report(request, std::nullopt, parts_.clock->Now());
}

std::optional<ViewReconciler::Decided> ViewReconciler::Decide(
    JobMemory& memory, const std::optional<coordinator::JobRecord>& before) {
  MutexLock lock(memory.mutex);
  if (!before && !parts_.coordinator->Knows(memory.key(), memory.uid)) return std::nullopt;
  Decided decided{.object = parts_.jobs->Get(memory.request)};
  if (!decided.object) return std::nullopt;
  auto job = api::TrainingJobFromJson(*decided.object);
  if (!job.ok() || job->metadata.uid != memory.uid) return std::nullopt;
  job->spec.base_templates = memory.templates.found;
  if (job->spec.checkpoint.path.empty()) ChooseCheckpointPath(*job, memory);
  coordinator::JobConfig config = ConfigOf(*job);
  if (parts_.mutate_spec) parts_.mutate_spec(job->spec);
  AddRun(*job, config);
  parts_.coordinator->EnsureJob(memory.key(), config, before.value_or(coordinator::JobRecord()));
  decided.observed = Observe(*std::move(job), memory);
  decided.decision = training_job::Decide(decided.observed);
  memory.events.Note(decided.observed, decided.decision);
  memory.orphans.adopted.clear();  // they are reported only once
  Publish(decided.observed, decided.decision, memory);
  decided.lacks_node =
      std::ranges::any_of(memory.uncached_nodes, [](const auto& node) { return !node.second; });
  return decided;
}

void ViewReconciler::ChooseCheckpointPath(api::TrainingJob& job, JobMemory& memory) const {
  std::string path = job.status.checkpoint_path;  // it stays, or a job would not find its files
  if (path.empty()) {
    path = DefaultCheckpointPath(job.spec);
    // Pods of an earlier template may lack the volume.
    if (path.empty() || HasOldPods(job.spec, ReadPods(memory))) return;
  }
  job.spec.checkpoint.path = std::move(path);
  job.spec.path_is_chosen = true;
}

std::vector<WorkerPod> ViewReconciler::ReadPods(JobMemory& memory) const {
  std::vector<WorkerPod> pods;
  for (const controller::Object& object : parts_.pods->OwnedBy(memory.uid)) {
    std::optional<WorkerPod> pod = ReadWorkerPod(*object, memory.uid);
    if (pod) pods.push_back(*std::move(pod));
  }
  // One that was adopted a moment ago may be in the cache by now.
  std::erase_if(memory.orphans.ours, [&](const WorkerPod& orphan) {
    return std::ranges::contains(pods, orphan.uid, &WorkerPod::uid);
  });
  pods.insert(pods.end(), memory.orphans.ours.begin(), memory.orphans.ours.end());
  decltype(memory.deleted) deleted;
  for (WorkerPod& pod : pods) {
    memory.created.erase(pod.name);
    if (!memory.deleted.contains(pod.uid)) continue;
    const std::optional<api::WallTime> ended_at = deleted[pod.uid] = memory.deleted[pod.uid];
    if (pod.unended() || !ended_at) pod.ending_since = ended_at;
    if (pod.unended() || pod.refused()) pod.state = WorkerPod::State::kTerminating;
  }
  memory.deleted = std::move(deleted);
  for (const auto& [name, created] : memory.created) {
    pods.push_back({.name = name,
                    .group = created.pod.group,
                    .slot = created.pod.slot,
                    .incarnation = created.pod.incarnation,
                    .pod_group = created.pod.pod_group});
  }
  std::ranges::sort(pods, [](const WorkerPod& a, const WorkerPod& b) {
    return std::tie(a.group, a.slot, a.incarnation) < std::tie(b.group, b.slot, b.incarnation);
  });
  return pods;
}

void ViewReconciler::JudgeNodesOf(std::vector<WorkerPod>& pods, JobMemory& memory) const {
  const controller::ObjectStore* nodes = parts_.nodes ? parts_.nodes() : nullptr;
  if (nodes == nullptr) return;
  auto answers = std::exchange(memory.uncached_nodes, {});
  decltype(answers) uncached;
  JudgeNodes(pods, parts_.wall(), [&](const std::string& name) -> absl::StatusOr<nlohmann::json> {
    if (const controller::Object node = nodes->Get({"", name})) return *node;
    const auto& answer = uncached[name] = std::move(answers[name]);
    return answer ? *answer : absl::UnavailableError("not asked yet");
  });
  memory.uncached_nodes = std::move(uncached);
}

Observed ViewReconciler::Observe(api::TrainingJob job, JobMemory& memory) {
  if (job.status.unhealthy_workers.empty()) job.status.unhealthy_workers = memory.unhealthy_workers;
  Observed observed{.job = std::move(job), .pods = ReadPods(memory)};
  JudgeNodesOf(observed.pods, memory);
  observed.disrupted =
      memory.disruptions.Count(observed.pods, observed.job.status.workers.disrupted);
  observed.coordinator = parts_.coordinator->Observe(memory.key());
  // Read after the snapshot, so that no report is later than `now`.
  observed.now = parts_.clock->Now();
  observed.wall = parts_.wall();
  MarkScriptEnds(observed);
  for (const auto& [group, pause] : memory.pauses) {
    const auto refusal = pause.At(observed.job.metadata.generation, observed.now);
    if (refusal) observed.refusals[group] = *refusal;
  }
  observed.template_problems = JudgeTemplates(observed.job.spec, memory.templates.lacking);
  observed.claims = memory.claims;
  observed.first_free = memory.first_free;
  NoteUnschedulable(observed.pods, observed.now, memory.unschedulable_since);
  observed.unschedulable_since = memory.unschedulable_since;
  observed.orphans = memory.orphans;
  const std::optional<GangDemand> need = GangDemandOf(observed);
  MutexLock lock(mutex_);
  observed.gives_way_to = gang_queue_.Report(memory.request, need, observed.now);
  return observed;
}

void ViewReconciler::Publish(const Observed& observed, Decision& decision,
                             JobMemory& memory) const {
  const auto& publish = decision.directives.publish;
  const graph::Policy policy{.family = graph::Family::kRandomRegular,
                             .degree = static_cast<size_t>(observed.job.spec.graph.degree)};
  const bool star = observed.job.spec.algorithm == api::Algorithm::kApSgd;
  const bool all_dialled = std::ranges::none_of(
      observed.coordinator.registrants, [](const auto& view) { return view.rules.dials_only; });
  const graph::Invariants invariants{.max_degree = decision.repair_graph ? policy.degree : 0,
                                     .balanced = !star && all_dialled};
  if (publish) LogInfo("job {}: {}", memory.request.name, decision.reason);
  uint64_t epoch = ApplyChecked(*parts_.coordinator, memory.key(), decision.directives, invariants);
  decision.status.graph.spectral_gap = memory.spectral_gap;
  if (!publish) return;
  graph::Graph graph = publish->graph;
  memory.graph_unwritten = true;
  memory.spectral_gap = graph::SpectralGap(graph);
  memory.graph_reason = decision.reason;
  if (decision.repair_graph) {
    graph::Rng rng(epoch);
    if (auto repair = graph::Repair(graph, policy, rng); repair && !repair->plan.edits.empty()) {
      const graph::Edits& edits = repair->plan.edits;
      coordinator::Directives again;
      again.publish = coordinator::Publication{.graph = repair->plan.next,
                                               .changed = edits.changed,
                                               .noticed = observed.now,
                                               .edits = edits.edges()};
      epoch = ApplyChecked(*parts_.coordinator, memory.key(), again, invariants);
      memory.spectral_gap = repair->gap_after;
      memory.graph_reason = repair->plan.reason;
      decision.status.graph.edges = static_cast<int32_t>(repair->plan.next.edge_count());
    }
  }
  decision.status.graph.epoch = epoch;
  decision.status.graph.spectral_gap = memory.spectral_gap;
}

}  // namespace grapevine::training_job
