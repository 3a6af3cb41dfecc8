#include "operator/training_job/training_job_reconciler.h"

#include <algorithm>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "api/validation.h"
#include "base/log.h"
#include "fmt/format.h"
#include "fmt/ranges.h"
#include "operator/training_job/apply.h"
#include "operator/training_job/pods/adoption.h"
#include "operator/training_job/pods/checkpoint_volume.h"
#include "operator/training_job/pods/pod_group.h"
#include "operator/training_job/status/graph_record.h"
#include "operator/training_job/status/job_status.h"

namespace grapevine::training_job {
namespace {

constexpr Duration kProgressWrites = 2s;  // between status writes if only the progress differs
constexpr Duration kGraphWrites = 1s;     // between writes, except the one that finish waits for
// Progress is recorded this often, and less often if the record is large.
constexpr Duration kRecords = 2s;
constexpr Duration kRecordsPerMember = 10ms;
// Epochs and ids reserved on takeover, so that none is issued twice.
constexpr uint64_t kSetApart = 100;
constexpr Duration kNameWait = 1s;         // between checks if a pod's name is free again
constexpr Duration kAuxiliaryRetry = 60s;  // between tries while they are refused
constexpr Duration kUnseenLimit = 5s;      // after this, a pod missing in the cache is looked up

// True if all is trained on, and members are told to finish once that is recorded.
bool FinishWaitsForRecord(const coordinator::Snapshot& coordinator) {
  return coordinator.samples_used_up && !coordinator.used_up_recorded;
}

bool DiffersByProgressAlone(api::TrainingJobStatus a, const api::TrainingJobStatus& b) {
  a.progress = b.progress;
  a.exchange = b.exchange;
  return a == b;
}

// True if the recorded progress is out of date and it is time for a new record.
bool RecordIsDue(const coordinator::Snapshot& coordinator, const JobMemory& memory, Time now) {
  if (FinishWaitsForRecord(coordinator)) return true;
  const auto members = static_cast<int64_t>(coordinator.graph->size());
  return coordinator.samples != memory.recorded_samples &&
         now - memory.recorded_at >= std::max<Duration>(kRecords, kRecordsPerMember * members);
}

// At the job's start, and when the spec of a job with checkpoints changes.
void WarnOfMissingVolume(const Observed& observed, Decision& decision) {
  const api::TrainingJobStatus& before = observed.job.status;
  const bool is_news = api::IsTrue(before.conditions, api::kInitialized)
                           ? !observed.job.spec.checkpoint.path.empty() &&
                                 decision.status.observed_generation != before.observed_generation
                           : api::IsTrue(decision.status.conditions, api::kInitialized);
  if (std::string why = is_news ? WhyModelMayBeLost(observed.job.spec) : ""; !why.empty()) {
    decision.events.push_back({true, "NoCheckpointVolume", std::move(why)});
  }
}

// Of the fields that earlier CRDs lack, decisions read only the unhealthy workers.
void NoteOutdatedCrd(const std::vector<std::string>& dropped, const api::TrainingJobStatus& written,
                     JobMemory& memory) {
  MutexLock lock(memory.mutex);
  memory.unhealthy_workers = written.unhealthy_workers;
  if (std::exchange(memory.dropped_fields, dropped) == dropped) return;
  const std::string note = fmt::format(
      "the CRD of TrainingJob is older than the operator and lacks {}; the job continues, but an "
      "administrator should apply the CRDs of the operator's release",
      fmt::join(dropped, ", "));
  LogWarn("job {}: {}", memory.request.name, note);
  memory.events.Add({true, "CrdOutdated", note});
}

}  // namespace

TrainingJobReconciler::TrainingJobReconciler(const ReconcilerParts& parts,
                                             const WorkerLaunch& launch)
    : parts_(parts),
      launch_(launch),
      views_({.jobs = parts.jobs,
              .pods = parts.pods,
              .nodes = parts.nodes,
              .coordinator = parts.coordinator,
              .clock = parts.clock,
              .wall = parts.wall,
              .mutate_spec = parts.mutate_spec}) {}

absl::StatusOr<controller::Result> TrainingJobReconciler::Reconcile(
    const controller::Request& request) {
  const controller::Object object = parts_.jobs->Get(request);
  if (!object || !api::MetadataOf(*object).deletion_timestamp.empty()) {
    views_.Forget(request, "the job was deleted");
    return controller::Result{};
  }
  const auto job = api::TrainingJobFromJson(*object);
  if (!job.ok()) {
    const api::ParsedTrainingJob parsed = api::ParseTrainingJob(*object);
    if (!parsed.job.spec.managed_by.empty()) return controller::Result{};
    return Refuse(request, object, job.status());
  }
  if (!job->spec.managed_by.empty()) return controller::Result{};
  if (const std::string why = WhyNoImage(job->spec); launch_.pod_network && !why.empty()) {
    return Refuse(request, object, absl::InvalidArgumentError(why));
  }
  const std::shared_ptr<JobMemory> memory = views_.MemoryOf(request, job->metadata.uid);
  std::optional<coordinator::JobRecord> before;
  std::optional<ViewReconciler::Decided> decided;
  const Time began = parts_.clock->Now();
  // Pods are made from the PodTemplates as they are now.
  const auto needs_templates = [&](const Decision& decision) {
    return !decision.create.empty() && memory->template_reader.ExpireBefore(began);
  };
  do {
    LookUp(*job, *memory);
    if (!parts_.coordinator->Knows(memory->key(), memory->uid)) {
      auto record = TakeOver(*job, *memory);
      if (!record.ok()) return record.status();
      before = *std::move(record);
    }
    decided = views_.Decide(*memory, before);
  } while (decided && (decided->lacks_node || needs_templates(decided->decision)));
  if (!decided) return controller::Result{};  // the job has just changed, so it waits again
  return Carry(*std::move(decided), *memory);
}

// An older schema may have accepted the invalid job. It fails for good, like any failed job.
absl::StatusOr<controller::Result> TrainingJobReconciler::Refuse(const controller::Request& request,
                                                                 const controller::Object& object,
                                                                 const absl::Status& why) {
  views_.Forget(request, "the job is invalid");
  absl::Status status;
  for (const controller::Object& pod : parts_.pods->OwnedBy(controller::UidOf(*object))) {
    const api::ObjectMeta metadata = api::MetadataOf(*pod);
    if (!metadata.deletion_timestamp.empty()) continue;
    status.Update(DeletePod(*parts_.client, metadata.name_space,
                            {.name = metadata.name, .uid = metadata.uid}));
  }
  const auto old = object->find("status");
  api::TrainingJobStatus next =
      old == object->end() ? api::TrainingJobStatus() : api::StatusFromJson(*old);
  if (!status.ok()) return status;
  if (IsOver(next)) return controller::Result{};
  const JobEvent event = FailAsInvalid(std::string(why.message()),
                                       api::MetadataOf(*object).generation, parts_.wall(), next);
  status = WriteStatus(*parts_.client, object, next).status();
  if (!status.ok()) return status;
  LogWarn("job {} is invalid: {}", request.name, event.note);
  if (parts_.on_event) parts_.on_event(request, event);
  return controller::Result{};
}

void TrainingJobReconciler::LookUp(api::TrainingJob job, JobMemory& memory) {
  const std::string& name_space = job.metadata.name_space;
  const Time now = parts_.clock->Now();
  std::vector<std::string> vanished;  // pods that the cache should show by now
  decltype(memory.uncached_nodes) nodes;
  {
    MutexLock lock(memory.mutex);
    for (auto& [name, created] : memory.created) {
      if (now - created.at < kUnseenLimit || parts_.pods->Get({name_space, name})) continue;
      created.at = now;
      vanished.push_back(name);
    }
    nodes = memory.uncached_nodes;
  }
  std::erase_if(vanished, [&](const std::string& name) {
    return !absl::IsNotFound(parts_.client->Get(kPods, name_space, name).status());
  });
  for (auto& [name, answer] : nodes) answer = parts_.client->Get(kNodes, "", name);
  Orphans orphans = AdoptOrphans(*parts_.client, *parts_.pods, job);
  NamedTemplates templates;
  if (!IsOver(job.status)) {
    templates = memory.template_reader.Read(*parts_.client, job, parts_.template_name_space, now);
    job.spec.base_templates = templates.found;
  }
  GroupLimits claims;
  if (api::AllReplicas(job.spec) > 1 && !IsOver(job.status)) {
    claims = memory.claim_reader.Read(*parts_.client, job, now);
  }
  MutexLock lock(memory.mutex);
  for (const std::string& name : vanished) memory.created.erase(name);
  for (auto& [name, answer] : nodes) memory.uncached_nodes[name] = std::move(answer);
  memory.orphans = std::move(orphans);
  memory.templates = std::move(templates);
  memory.claims = std::move(claims);
}

absl::StatusOr<coordinator::JobRecord> TrainingJobReconciler::TakeOver(const api::TrainingJob& job,
                                                                       JobMemory& memory) {
  const auto& [name_space, name] = memory.request;
  auto found = parts_.client->Get(kCommunicationGraphs, name_space, name);
  controller::Object seen;
  if (found.ok() && controller::ControllerUidOf(*found) == memory.uid) {
    seen = std::make_shared<const nlohmann::json>(*std::move(found));
  } else if (!found.ok() && !absl::IsNotFound(found.status())) {
    return found.status();
  }
  auto graph = seen ? api::CommunicationGraphFromJson(*seen) : api::CommunicationGraph();
  auto record = graph.ok() ? ToRecord(*graph) : graph.status();
  if (!record.ok()) {
    // Start without a record: otherwise the workers would wait forever.
    LogError("the CommunicationGraph of {} cannot be read: {}", name, record.status().ToString());
    graph = api::CommunicationGraph();
    record = coordinator::JobRecord();
  }
  bool pods_run = false;
  {
    MutexLock lock(memory.mutex);
    for (const WorkerPod& pod : views_.ReadPods(memory)) {
      pods_run |= pod.state == WorkerPod::State::kRunning;
    }
    memory.spectral_gap = graph->spectral_gap;
    memory.graph_reason = graph->reason;
  }
  record->incomplete = record->members.empty() && pods_run;
  record->bytes_sent = job.status.bytes_sent;
  memory.recorded_samples = graph->progress ? graph->progress->samples : 0;
  if (IsOver(job.status)) return record;
  if (seen || pods_run) {
    graph->last_epoch = record->last_epoch += kSetApart;
    graph->last_member = record->last_member += kSetApart;
  }
  // Also written for a new job, before it has members: if this leader dies now, the next one knows
  // of it.
  if (absl::Status status = WriteGraph(*parts_.client, job, *graph, seen); !status.ok()) {
    return status;
  }
  if (seen) memory.recorded_at = parts_.clock->Now();
  return record;
}

absl::StatusOr<controller::Result> TrainingJobReconciler::Carry(ViewReconciler::Decided decided,
                                                                JobMemory& memory) {
  const Observed& observed = decided.observed;
  Decision& decision = decided.decision;
  if (!decision.reason.empty() && !decision.directives.publish) {
    LogInfo("job {}: {}", memory.request.name, decision.reason);
  }
  if (launch_.pod_network) WarnOfMissingVolume(observed, decision);
  absl::Status status = ChangePods(observed, decision, memory);
  status.Update(WriteGraphIfNew(observed, decision, memory));
  status.Update(
      EnsureAuxiliaryResourcesIfChanged(observed, decision, memory));  // nobody waits for them
  if (absl::Status written = WriteStatusIfNew(decided, memory); written.ok()) {
    {
      MutexLock lock(memory.mutex);
      for (JobEvent& event : memory.events.Take()) decision.events.push_back(std::move(event));
    }
    for (const JobEvent& event : decision.events) {
      if (parts_.on_event) parts_.on_event(memory.request, event);
    }
  } else {
    status.Update(written);
  }
  if (decision.delete_job) {
    status.Update(parts_.client->Delete(kTrainingJobs, memory.request.name_space,
                                        memory.request.name, {.uid = memory.uid}));
  }
  if (!status.ok()) return status;
  return controller::Result{decision.requeue_after};
}

absl::Status TrainingJobReconciler::ChangePods(const Observed& observed, Decision& decision,
                                               JobMemory& memory) {
  const api::ObjectMeta& job = observed.job.metadata;
  absl::Status status;
  std::vector<PodToDelete> gone;
  for (const PodToDelete& pod : decision.remove) {
    // A pod of ours that the cache does not show yet has no uid; a later decision deletes it.
    if (pod.uid.empty() || (pod.keep_log && EndInstead(observed, pod, memory))) continue;
    LogInfo("pod {} is deleted: {}", pod.name, pod.reason);
    const absl::Status deleted = DeletePod(*parts_.client, job.name_space, pod);
    if (deleted.ok()) gone.push_back(pod);
    status.Update(deleted);
  }
  for (const PodToDelete& pod : decision.end) {
    LogInfo("the remaining containers of pod {} are stopped: {}", pod.name, pod.reason);
    status.Update(EndPod(*parts_.client, job.name_space, pod));
  }
  {
    MutexLock lock(memory.mutex);
    for (const PodToDelete& pod : gone) memory.deleted[pod.uid] = std::nullopt;
    memory.events.NoteDeleted(gone);
  }
  if (absl::Status joined = JoinPodGroup(observed, decision, memory); !joined.ok()) return joined;
  for (const api::WorkerGroup& group : api::GroupsOf(observed.job.spec)) {
    status.Update(CreateGroup(observed, group.name, decision, memory));
  }
  for (const PodToPatch& pod : decision.patch) {
    status.Update(PatchPod(*parts_.client, job.name_space, pod));
  }
  return status;
}

bool TrainingJobReconciler::EndInstead(const Observed& observed, const PodToDelete& pod,
                                       JobMemory& memory) {
  if (!launch_.pod_network) return false;  // outside a cluster, logs are files that stay
  const absl::Status status =
      EndReplacedPod(*parts_.client, observed.job.metadata.name_space, pod, observed.wall);
  if (!status.ok()) {  // a webhook or a quota may forbid the deadline
    LogWarn("pod {} cannot be kept for its log: {}", pod.name, status.ToString());
    return false;
  }
  LogInfo("pod {} is ended: {}", pod.name, pod.reason);
  MutexLock lock(memory.mutex);
  memory.deleted[pod.uid] = observed.wall;
  return true;
}

absl::Status TrainingJobReconciler::JoinPodGroup(const Observed& observed, Decision& decision,
                                                 JobMemory& memory) {
  const int32_t minimum = observed.job.spec.workers.min_replicas;
  const bool resized =
      minimum != memory.pod_group_minimum && std::ranges::any_of(observed.pods, &WorkerPod::active);
  if (!parts_.auxiliary_resources || (decision.create.empty() && !resized)) return absl::OkStatus();
  const std::optional<PodGroup> group = PodGroupOf(observed);
  if (!group) return absl::OkStatus();
  absl::Status status = EnsurePodGroup(*parts_.client, observed.job, *group);
  if (status.ok()) {
    for (PodToCreate& pod : decision.create) pod.pod_group = group->name;
  } else if (IsRefusal(status)) {
    MutexLock lock(memory.mutex);
    memory.events.Add(
        {true, "PodGroupRefused",
         fmt::format("new pods are scheduled one by one: {}", std::string(status.message()))});
  } else if (!absl::IsNotFound(status)) {
    return status;
  }
  memory.pod_group_minimum = minimum;
  return absl::OkStatus();
}

absl::Status TrainingJobReconciler::CreateGroup(const Observed& observed, const std::string& group,
                                                Decision& decision, JobMemory& memory) {
  const api::ObjectMeta& job = observed.job.metadata;
  std::vector<PodToCreate> pods = decision.create;
  std::erase_if(pods, [&](const PodToCreate& pod) { return pod.group != group; });
  const Time now = parts_.clock->Now();
  auto [created_pods, strangers, created] = CreatePods(*parts_.client, observed.job, pods, launch_);
  std::vector<std::string> made;

  MutexLock lock(memory.mutex);
  for (const PodToCreate& pod : created_pods) {
    made.push_back(PodName(job.name, pod));
    memory.created[made.back()] = {pod, now};
  }
  for (const PodToCreate& pod : strangers) {
    memory.first_free[{group, pod.slot}] = pod.incarnation + 1;
    memory.events.Add({true, "NameTaken",
                       fmt::format("pod {} is not this job's, so the new pod gets another name",
                                   PodName(job.name, pod))});
    decision.requeue_after = 1ms;
  }
  memory.events.NoteCreated(made);
  if (CreationPause& pause = memory.pauses[group]; pause.Begin(created, job.generation, now)) {
    const Refusal refusal = *pause.At(job.generation, now);
    LogWarn("pods of job {} are refused: {}", job.name, refusal.message);
    memory.events.Add({true, refusal.reason, refusal.message});
    decision.requeue_after = std::min(decision.requeue_after.value_or(refusal.left), refusal.left);
    created = absl::OkStatus();  // the rest of the job goes on
  } else if (absl::IsAborted(created)) {
    const std::string why(created.message());
    if (std::exchange(memory.waits_for_name[group], why) != why) {
      memory.events.Add({false, "NameTaken", why});
    }
    decision.requeue_after = std::min(decision.requeue_after.value_or(kNameWait), kNameWait);
    created = absl::OkStatus();
  } else if (created.ok()) {
    memory.waits_for_name.erase(group);
  }
  return created;
}

absl::Status TrainingJobReconciler::EnsureAuxiliaryResourcesIfChanged(const Observed& observed,
                                                                      const Decision& decision,
                                                                      JobMemory& memory) {
  if (!parts_.auxiliary_resources) return absl::OkStatus();
  AuxiliaryResources wanted = MakeAuxiliaryResources(observed.job, IsOver(decision.status));
  const Time now = parts_.clock->Now();
  const bool again = memory.auxiliary_retry_at && now >= *memory.auxiliary_retry_at;
  if (memory.auxiliary_resources == wanted && !again) return absl::OkStatus();
  absl::Status status = EnsureAuxiliaryResources(*parts_.client, observed.job, wanted);
  memory.auxiliary_retry_at.reset();
  if (status.ok()) memory.auxiliary_refused.clear();
  if (IsRefusal(status)) {
    memory.auxiliary_retry_at = now + kAuxiliaryRetry;
    const std::string why(status.message());
    if (std::exchange(memory.auxiliary_refused, why) != why) {
      LogWarn("job {} lacks its Service or disruption budget: {}", observed.job.metadata.name,
              status.ToString());
      MutexLock lock(memory.mutex);
      memory.events.Add({true, "CompanionRefused", why});
    }
    status = absl::OkStatus();  // training does not need them
  }
  if (status.ok()) memory.auxiliary_resources = std::move(wanted);
  return status;
}

absl::Status TrainingJobReconciler::WriteGraphIfNew(const Observed& observed, Decision& decision,
                                                    JobMemory& memory) {
  const Time now = parts_.clock->Now();
  coordinator::JobRecord record;
  api::CommunicationGraph graph;
  {
    MutexLock lock(memory.mutex);
    if (!memory.graph_unwritten && !RecordIsDue(observed.coordinator, memory, now))
      return absl::OkStatus();
    const Duration wait = memory.recorded_at + kGraphWrites - now;
    if (wait > 0s && !FinishWaitsForRecord(observed.coordinator)) {
      decision.requeue_after = std::min(decision.requeue_after.value_or(wait), wait);
      return absl::OkStatus();
    }
    record = parts_.coordinator->Record(memory.key());
    graph = ToGraph(record);
    graph.spectral_gap = memory.spectral_gap;
    graph.reason = memory.graph_reason;
    memory.graph_unwritten = false;  // until another is published
  }
  controller::Object seen = parts_.graphs->Get(memory.request);
  // It may belong to an earlier job of this name.
  if (seen && controller::ControllerUidOf(*seen) != memory.uid) seen = nullptr;
  const auto before = seen ? api::CommunicationGraphFromJson(*seen) : api::CommunicationGraph();
  std::map<api::MemberId, std::string> since;
  if (before.ok()) {
    for (const api::GraphMember& member : before->members) since[member.id] = member.since;
  }
  for (api::GraphMember& member : graph.members) {
    auto known = since.find(member.id);
    member.since = known == since.end() ? api::FormatWallTime(observed.wall) : known->second;
  }
  const bool fits = !graph.progress || graph.progress->done.size() <= kMostDoneRanges;
  if (!fits && before.ok()) graph.progress = before->progress;
  absl::Status status = WriteGraph(*parts_.client, observed.job, graph, seen);
  if (!status.ok()) {
    MutexLock lock(memory.mutex);
    memory.graph_unwritten = true;
    return status;
  }
  memory.recorded_at = now;
  if (!fits) return status;
  memory.recorded_samples = record.progress ? record.progress->samples : 0;
  if (parts_.coordinator->NoteRecorded(memory.key()))
    decision.requeue_after = 1ms;  // time for finish
  return status;
}

absl::Status TrainingJobReconciler::WriteStatusIfNew(const ViewReconciler::Decided& decided,
                                                     JobMemory& memory) {
  api::TrainingJobStatus next = decided.decision.status;
  const Time now = parts_.clock->Now();
  const api::TrainingJobStatus& last = memory.status ? *memory.status : decided.observed.job.status;
  // The bytes cause no write of their own: they also grow while the job makes no progress.
  const int64_t bytes_sent = std::exchange(next.bytes_sent, last.bytes_sent);
  if (next == last) return absl::OkStatus();
  if (memory.status && now - memory.status_at < kProgressWrites &&
      DiffersByProgressAlone(next, last)) {
    return absl::OkStatus();
  }
  next.bytes_sent = bytes_sent;
  const auto dropped = WriteStatus(*parts_.client, decided.object, next);
  if (dropped.ok()) {
    if (!dropped->empty()) NoteOutdatedCrd(*dropped, next, memory);
    memory.status = next;
    memory.status_at = now;
  } else {
    // Someone else wrote the job, or the cache is out of date: next time, compare with the cache.
    memory.status.reset();
  }
  return dropped.status();
}

}  // namespace grapevine::training_job
