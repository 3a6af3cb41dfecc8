#include "operator/training_job/decide.h"

#include <algorithm>
#include <chrono>
#include <map>
#include <ranges>
#include <set>
#include <string_view>

#include "api/leave_reason.h"
#include "base/text.h"
#include "fmt/format.h"
#include "operator/graph/planner.h"
#include "operator/membership/roster.h"
#include "operator/training_job/pods/pod_group.h"
#include "operator/training_job/pods/pod_reader.h"
#include "operator/training_job/policy/completion.h"
#include "operator/training_job/policy/elasticity.h"
#include "operator/training_job/policy/failure_policy.h"
#include "operator/training_job/policy/gang_admission.h"
#include "operator/training_job/policy/last_copy.h"
#include "operator/training_job/policy/node_preference.h"
#include "operator/training_job/policy/periodic_tasks.h"
#include "operator/training_job/policy/protocol_mismatch.h"
#include "operator/training_job/policy/replacement.h"
#include "operator/training_job/status/job_status.h"
#include "operator/training_job/status/unconnected_scripts.h"

namespace grapevine::training_job {
namespace {

constexpr Duration kRefresh = 2s;       // of the status, while members train
constexpr Duration kReturning = 100ms;  // between checks who has come back to a new leader
constexpr Duration kStopGrace = 10s;    // from Stop to deletion, at the end
constexpr Duration kSaving = 200ms;     // between checks how far the last copy is saved
constexpr Duration kWritten = 100ms;    // until the cache shows a new status

void LookAgain(Decision& decision, std::optional<Duration> after) {
  if (!after) return;
  const Duration wait = std::max<Duration>(*after, 1ms);
  if (!decision.requeue_after || wait < *decision.requeue_after) decision.requeue_after = wait;
}

// A registrant's pod may have been replaced by a new one with the same name. Then the key differs.
std::string PodKey(const std::string& name, const std::string& uid,
                   const std::map<std::string, std::string>& uids) {
  auto now = uids.find(name);
  const bool other =
      now != uids.end() && !uid.empty() && !now->second.empty() && now->second != uid;
  return other ? name + "/" + uid : name;
}

membership::PodState StateOf(const WorkerPod& pod) {
  if (pod.ending_since || pod.state == WorkerPod::State::kReplaced) {
    return membership::PodState::kReplaced;
  }
  if (pod.state == WorkerPod::State::kTerminating) return membership::PodState::kTerminating;
  if (pod.disrupted) return membership::PodState::kDisrupted;
  return pod.finished_by_itself() ? membership::PodState::kFinished
                                  : membership::PodState::kRunning;
}

// A stalled chief may only be slow. It stays a member until its pod has ended, since its successor
// would write the same files.
bool IsEndingChief(const Observed& observed, const WorkerPod& pod) {
  return pod.ending_since &&
         std::ranges::any_of(observed.coordinator.registrants, [&](const auto& view) {
           return view.stalled && view.rules.id == observed.coordinator.chief &&
                  view.rules.pod == pod.name;
         });
}

membership::Decision DecideRoster(const Observed& observed) {
  membership::Observation observation;
  std::map<std::string, std::string> uids;
  for (const WorkerPod& pod : observed.pods) {
    observation.pods.push_back(
        {.name = pod.name,
         .state = IsEndingChief(observed, pod) ? membership::PodState::kRunning : StateOf(pod),
         .pending = pod.state == WorkerPod::State::kPending});
    uids[pod.name] = pod.uid;
  }
  for (const coordinator::RegistrantView& view : observed.coordinator.registrants) {
    membership::Registrant& registrant = observation.registrants.emplace_back(view.rules);
    if (view.awaited && observed.coordinator.mismatched.contains(registrant.pod)) {
      registrant.leaving = "the protocols differ";
    }
    registrant.pod = PodKey(registrant.pod, view.pod_uid, uids);
  }
  observation.checkpoint = observed.coordinator.checkpoint;
  observation.unsaved_at = observed.coordinator.unsaved_at;
  coordinator::Directives unused;
  observation.awaits_checkpoint = SaveLastCopy(observed, /*staying=*/{}, unused);
  observation.finishing = observed.coordinator.ending.finish_since.has_value();
  observation.has_result = ScriptRunsOn(observed);
  observation.own_weights = observed.job.spec.scripted;
  observation.resumes = observed.job.spec.resumes;
  observation.seed_is_file = !observed.job.spec.first_weights.empty();
  return membership::Decide(observation, observed.now);
}

// With DPSGD a member exchanges with each neighbour for each step, so few are best. With APSGD all
// exchange with one.
graph::Policy PolicyOf(const api::TrainingJobSpec& spec) {
  if (spec.algorithm == api::Algorithm::kApSgd) return {.family = graph::Family::kStar};
  graph::Policy policy{.degree = static_cast<size_t>(spec.graph.degree)};
  if (const auto family = graph::ParseFamily(api::ToString(spec.graph.policy))) {
    policy.family = *family;
  }
  const bool free = policy.family == graph::Family::kAuto;
  if (free && spec.algorithm == api::Algorithm::kDPsgd) policy.family = graph::Family::kRing;
  return policy;
}

uint64_t SeedOf(const std::string& uid, uint64_t epoch) { return Fnv1a(uid, Fnv1a("") ^ epoch); }

// Members that left unexpectedly: they did not announce it or their scripts were killed, and
// nobody deleted or evicted their pods.
std::vector<MemberId> LostOnes(const Observed& observed,
                               const std::vector<membership::Removal>& removed) {
  std::map<std::string_view, const WorkerPod*> pods;
  for (const WorkerPod& pod : observed.pods) pods[pod.name] = &pod;
  std::set<MemberId> in_order;
  for (const coordinator::RegistrantView& view : observed.coordinator.registrants) {
    auto pod = pods.find(view.rules.pod);
    const bool deleted =
        pod == pods.end() || pod->second->state == WorkerPod::State::kTerminating ||
        pod->second->state == WorkerPod::State::kReplaced ||
        pod->second->state == WorkerPod::State::kSucceeded || pod->second->disrupted;
    const bool done = view.rules.dials_only && ScriptRunsOn(observed);  // goes with the finalizer
    const bool killed = view.rules.leaving == api::kScriptKilled;
    if ((view.rules.leaving && !killed) || deleted || done) in_order.insert(view.rules.id);
  }
  std::vector<MemberId> lost;
  for (const membership::Removal& removal : removed) {
    if (!in_order.contains(removal.id)) lost.push_back(removal.id);
  }
  return lost;
}

// Plans the roster's graph and publishes it if it is new. Returns the current graph afterwards.
graph::Graph DecideGraph(const Observed& observed, const membership::Decision& roster,
                         Decision& decision) {
  std::set<MemberId> members;
  for (const coordinator::RegistrantView& view : observed.coordinator.registrants) {
    if (view.rules.member) members.insert(view.rules.id);
  }
  for (const membership::Removal& removal : roster.remove) members.erase(removal.id);
  members.insert(roster.admit.begin(), roster.admit.end());
  graph::Policy policy = PolicyOf(observed.job.spec);
  for (const coordinator::RegistrantView& view : observed.coordinator.registrants) {
    if (view.rules.dials_only && members.contains(view.rules.id)) {
      policy.active_only.push_back(view.rules.id);
    }
  }
  graph::Rng rng(SeedOf(observed.job.metadata.uid, observed.coordinator.epoch));
  graph::PlanResult plan =
      graph::Plan(*observed.coordinator.graph,
                  std::vector<MemberId>(members.begin(), members.end()), policy, rng);
  const bool anew = observed.coordinator.views_unknown && !members.empty();
  if (plan.edits.empty() && !anew) return plan.next;
  decision.reason =
      plan.edits.empty() ? "workers still have the graph of an earlier leader" : plan.reason;
  decision.repair_graph = plan.family == graph::Family::kRandomRegular;
  if (anew) plan.edits.changed.assign(members.begin(), members.end());
  decision.directives.publish = coordinator::Publication{.graph = plan.next,
                                                         .changed = std::move(plan.edits.changed),
                                                         .removed = roster.remove,
                                                         .lost = LostOnes(observed, roster.remove),
                                                         .noticed = observed.now,
                                                         .edits = plan.edits.edges()};
  return plan.next;
}

// True while members of an earlier leader may still register with this one and report epochs and
// leases. Recorded members may do so until they are late or their pods are gone. If the record is
// old, other members may do so for the same time.
bool MembersMayReturn(const Observed& observed) {
  const coordinator::Snapshot& coordinator = observed.coordinator;
  if (!coordinator.taken_over_at) return false;
  if (coordinator.record_is_old && observed.now - *coordinator.taken_over_at < membership::kSilence)
    return true;
  std::set<std::string_view> running;
  for (const WorkerPod& pod : observed.pods) {
    if (StateOf(pod) == membership::PodState::kRunning) running.insert(pod.name);
  }
  for (const coordinator::RegistrantView& view : coordinator.registrants) {
    if (!view.awaited) running.erase(view.rules.pod);  // it has registered, perhaps as a new member
  }
  for (const auto& [pod, worker] : coordinator.mismatched) running.erase(pod);
  return std::ranges::any_of(coordinator.registrants, [&](const coordinator::RegistrantView& view) {
    return view.awaited && running.contains(view.rules.pod) &&
           observed.now - view.rules.last_report < membership::kSilence;
  });
}

// A member left because its pod was about to go, but the pod stays after all. Once its stream is
// closed, it registers again.
void ForgetReprieved(const Observed& observed, std::vector<membership::Removal>& forget) {
  for (const coordinator::RegistrantView& view : observed.coordinator.departed) {
    if (!view.connected || view.rules.leaving) continue;
    const bool came_anew = std::ranges::any_of(observed.coordinator.registrants,
                                               [&](const coordinator::RegistrantView& other) {
                                                 return other.rules.pod == view.rules.pod;
                                               });
    const bool stays = std::ranges::any_of(observed.pods, [&](const WorkerPod& pod) {
      return pod.name == view.rules.pod && (view.pod_uid.empty() || pod.uid == view.pod_uid) &&
             StateOf(pod) == membership::PodState::kRunning;
    });
    if (stays && !came_anew) forget.push_back({view.rules.id, "its pod is still running"});
  }
}

void DecideMembers(const Observed& observed, Standing& standing, Decision& decision) {
  if (AwaitsRollback(observed)) {
    standing.members = standing.edges = 0;
    standing.returning = true;
    return LookAgain(decision, kRefresh);
  }
  if (MembersMayReturn(observed)) {
    standing.returning = true;
    return LookAgain(decision, kReturning);
  }
  membership::Decision roster = DecideRoster(observed);
  const graph::Graph graph = DecideGraph(observed, roster, decision);
  coordinator::Directives& directives = decision.directives;
  directives.start = roster.start;
  directives.start_checkpoint = roster.checkpoint;
  directives.leave_finish = roster.leave_finish;
  directives.forget = std::move(roster.forget);
  ForgetReprieved(observed, directives.forget);
  directives.assign = std::move(roster.assign);
  directives.stop_members = std::move(roster.stop);
  standing.members = graph.size();
  standing.edges = graph.edge_count();
  standing.epoch = observed.coordinator.epoch + (directives.publish ? 1 : 0);
  // If the member that left had a request pending, the next decision sends it to another member.
  if (!roster.remove.empty()) LookAgain(decision, 0s);
  if (roster.next_check) LookAgain(decision, *roster.next_check - observed.now);
}

// Deletes pods on lost nodes. They disappear once the node returns or is removed; do not wait.
void DecideLostPods(const Observed& observed, Decision& decision) {
  for (const WorkerPod& pod : observed.pods) {
    LookAgain(decision, pod.lost_in);
    if (!pod.lost()) continue;
    const bool gone = pod.loss == WorkerPod::Loss::kGone;
    decision.remove.push_back(
        {.name = pod.name,
         .uid = pod.uid,
         .reason = fmt::format("its node {} {}", pod.node, gone ? "is gone" : "does not answer"),
         .at_once = gone});
  }
}

void DecideUnhealthyPods(const Observed& observed, Decision& decision) {
  for (PodToDelete& pod : PodsToReplace(observed)) decision.remove.push_back(std::move(pod));
  LookAgain(decision, DeleteOverduePods(observed, decision.remove));
}

// If the worker has ended, other containers that still run would keep the pod's resources.
void DecideLingeringPods(const Observed& observed, Decision& decision) {
  for (const WorkerPod& pod : observed.pods) {
    if (pod.finished_by_itself() && pod.lingers) {
      decision.end.push_back({pod.name, pod.uid, "its worker has ended"});
    }
  }
}

void DecideStartedPods(const Observed& observed, Decision& decision) {
  std::map<std::string_view, std::string_view> with_model;  // uids by name
  for (const coordinator::RegistrantView& view : observed.coordinator.registrants) {
    if (view.rules.member && view.has_model) with_model[view.rules.pod] = view.pod_uid;
  }
  for (const WorkerPod& pod : observed.pods) {
    const auto worker = with_model.find(pod.name);
    if (pod.starting && pod.active() && worker != with_model.end() && worker->second == pod.uid) {
      decision.patch.push_back({pod.name, pod.uid, {{"labels", {{kStartingLabel, nullptr}}}}});
    }
  }
}

void DecideExcusedPods(const Observed& observed, Decision& decision) {
  for (const WorkerPod& pod : observed.pods) {
    if (pod.excuse != WorkerPod::Excuse::kKnown) continue;
    decision.patch.push_back(
        {pod.name, pod.uid, {{"annotations", {{kEndedInOrderAnnotation, "true"}}}}});
  }
}

// A refused pod has no logs, and the last few tell why.
void DecideRefusedPods(const Observed& observed, Decision& decision) {
  std::map<GroupSlot, int> refused;
  for (const WorkerPod& pod : observed.pods | std::views::reverse) {
    if (pod.refused() && ++refused[pod.group_slot()] > kMostRefused) {
      decision.remove.push_back({.name = pod.name,
                                 .uid = pod.uid,
                                 .reason = "its slot has newer refused pods",
                                 .no_event = true});
    }
  }
}

// A pod would wait for ever in a PodGroup that gets no more pods.
std::vector<PodToDelete> StrandedPods(const Observed& observed) {
  std::vector<PodToDelete> stranded;
  for (const WorkerPod& pod : observed.pods) {
    if (!pod.active() || pod.assigned || !IsOperatorsGroup(observed.job, pod.pod_group)) continue;
    stranded.push_back({pod.name, pod.uid, "its PodGroup no longer applies"});
  }
  if (!stranded.empty() && PodGroupOf(observed)) stranded.clear();
  return stranded;
}

// What hinders one group does not hold up the others.
void DecideGroup(const Observed& observed, const Standing& standing, const std::string& group,
                 size_t desired, Decision& decision) {
  const auto limited = observed.claims.find(group);
  const ClaimLimits claims = limited == observed.claims.end() ? ClaimLimits() : limited->second;
  // A second pod could never start. The first one trains on, or waits for a template that allows
  // more.
  if (!claims.one_pod.empty()) desired = std::min<size_t>(desired, 1);
  PodChanges changes = Scale(observed, group, desired);
  for (PodToDelete& pod : changes.remove) decision.remove.push_back(std::move(pod));
  if (changes.create.empty() || observed.template_problems.contains(group)) return;
  if (const auto refusal = observed.refusals.find(group); refusal != observed.refusals.end()) {
    return LookAgain(decision, refusal->second.left);
  }
  // The claims decide on which nodes a pod may run, which cannot change once it is created.
  if (!claims.missing.empty()) return LookAgain(decision, ClaimReader::kClaimsWait);
  for (PodToCreate& pod : changes.create) {
    pod.one_node_claim = claims.one_node;
    pod.avoided_nodes = NodesToAvoid(observed, {group, pod.slot});
    const auto wait = standing.failures.waits.find({group, pod.slot});
    if (wait == standing.failures.waits.end()) {
      decision.create.push_back(pod);
    } else {
      LookAgain(decision, wait->second);
    }
  }
}

// A script that is still starting can no longer join a job that finishes, and the files that it
// writes meanwhile could replace those of the final model.
void DecideLateScripts(const Observed& observed, const Standing& standing, Decision& decision) {
  const coordinator::Snapshot& coordinator = observed.coordinator;
  if (!observed.job.spec.scripted || !coordinator.ending.finish_since || standing.members == 0 ||
      standing.returning || ScriptRunsOn(observed)) {
    return;
  }
  std::set<std::string_view> registered;
  for (const auto& view : coordinator.registrants) registered.insert(view.rules.pod);
  // Their pods end by themselves, and the exit status tells why.
  registered.insert(coordinator.pods_that_left.begin(), coordinator.pods_that_left.end());
  for (const WorkerPod& pod : observed.pods) {
    if (!pod.active() || registered.contains(pod.name)) continue;
    decision.remove.push_back({.name = pod.name,
                               .uid = pod.uid,
                               .reason = "training has ended before its script could join",
                               .short_grace = true});
  }
}

void DecidePods(const Observed& observed, const Standing& standing, Decision& decision) {
  const api::TrainingJobSpec& spec = observed.job.spec;
  const bool winding_up =
      (observed.coordinator.ending.finish_since && !decision.directives.leave_finish) ||
      decision.directives.finish || StopRequested(observed) || ScriptRunsOn(observed);
  if (observed.pausing() && standing.returning) return;
  if (winding_up && !observed.pausing()) {
    return DecideLateScripts(observed, standing, decision);  // and it gets no new pods
  }
  std::map<std::string, size_t> desired;  // by group; none for a group that was removed
  for (const WorkerPod& pod : observed.pods) desired[pod.group] = 0;
  for (const api::WorkerGroup& group : api::GroupsOf(spec)) {
    desired[group.name] = observed.pausing() ? 0 : static_cast<size_t>(group.replicas);
  }
  for (const auto& [group, pods] : desired) DecideGroup(observed, standing, group, pods, decision);
  if (observed.pausing()) return;
  if (!observed.template_problems.empty()) {
    // No pod is renewed meanwhile: its successor might not be made.
    return LookAgain(decision, TemplateReader::kTemplatesWait);
  }
  if (!spec.base_templates.empty()) LookAgain(decision, TemplateReader::kTemplatesRefresh);
  if (decision.remove.empty()) decision.remove = PodsFromBeforeUnfreezing(observed);
  if (!decision.create.empty() || !decision.remove.empty()) return;
  decision.remove = StrandedPods(observed);
  if (decision.remove.empty()) decision.remove = MismatchedPodsToRenew(observed);
  if (decision.remove.empty()) decision.remove = NextToRenew(observed);
  if (decision.remove.empty()) LookAgain(decision, DropNodePreferences(observed, decision.remove));
}

// The members after this decision, except those whose pods it deletes.
std::set<MemberId> StayingMembers(const Observed& observed, const Decision& decision) {
  const auto& publish = decision.directives.publish;
  const graph::Graph& graph = publish ? publish->graph : *observed.coordinator.graph;
  std::set<std::string_view> deleted;
  for (const PodToDelete& pod : decision.remove) deleted.insert(pod.name);
  std::set<MemberId> staying;
  for (const coordinator::RegistrantView& view : observed.coordinator.registrants) {
    if (graph.Find(view.rules.id) != nullptr && !deleted.contains(view.rules.pod)) {
      staying.insert(view.rules.id);
    }
  }
  return staying;
}

// Keeps the last copy of the model until it is saved. Returns true meanwhile.
bool DecideLastCopy(const Observed& observed, const std::set<MemberId>& staying,
                    Decision& decision) {
  if (!SaveLastCopy(observed, staying, decision.directives)) {
    ReleaseLeavers(observed, /*trains_on=*/!staying.empty(), decision.directives);
    return false;
  }
  decision.directives.grant_leases = false;
  LookAgain(decision, kSaving);
  decision.members_again = decision.requeue_after;
  return true;
}

// After the end of a job: tells its workers to stop, deletes pods that do not end by themselves,
// and finally the job.
Decision CleanUp(const Observed& observed) {
  Decision decision{.status = observed.job.status};
  CountPods(observed, decision.status);
  DecideLostPods(observed, decision);
  DecideLingeringPods(observed, decision);
  DecideUnhealthyPods(observed, decision);
  if (!observed.coordinator.stopped) {
    decision.directives.stop = api::IsTrue(observed.job.status.conditions, api::kSucceeded)
                                   ? api::kJobSucceeded
                                   : api::kJobFailed;
  }
  const auto completed = api::ParseWallTime(observed.job.status.completion_time);
  const Duration since = completed ? Duration(observed.wall - *completed) : Duration(kStopGrace);
  for (const WorkerPod& pod : observed.pods) {
    if (!pod.active() || std::ranges::count(decision.remove, pod.name, &PodToDelete::name) > 0) {
      continue;
    }
    // A worker that was told to stop gets time to end by itself, so that its logs are kept.
    if (since >= kStopGrace || pod.state == WorkerPod::State::kPending) {
      decision.remove.push_back({pod.name, pod.uid, "the job is over"});
    } else {
      LookAgain(decision, kStopGrace - since);
    }
  }
  if (const auto ttl = observed.job.spec.ttl_seconds_after_finished) {
    const Duration left = std::chrono::seconds(*ttl) - since;
    decision.delete_job = left <= 0s;
    if (!decision.delete_job) LookAgain(decision, left);
  }
  return decision;
}

void DecideEnd(const Standing& standing, Decision& decision) {
  // Nobody needs new views or leases any more.
  decision.directives = {};
  decision.directives.grant_leases = false;
  decision.reason = fmt::format("{}: {}", standing.ending->reason, standing.ending->message);
  // Workers are told to stop only after the end is written. Otherwise a new leader could find ended
  // pods of an unfinished job, and start it again.
  LookAgain(decision, kWritten);
}

}  // namespace

Decision Decide(const Observed& observed) {
  if (IsOver(observed.job.status)) return CleanUp(observed);
  Decision decision{.status = observed.job.status};
  Standing standing{.members = observed.coordinator.graph->size(),
                    .edges = observed.coordinator.graph->edge_count(),
                    .epoch = observed.coordinator.epoch,
                    .failures = JudgeFailures(observed)};
  standing.ending = JudgeEnding(observed, standing.failures);
  if (standing.ending) {
    // With a result, the final checkpoint has had its tries. A checkpoint that does not fit leaves
    // the job without a position.
    const bool saves = (!FinalResult(observed) || ScriptRunsOn(observed)) &&
                       standing.ending->reason != "InvalidCheckpoint";
    if (saves && DecideLastCopy(observed, /*staying=*/{}, decision)) {
      standing.ending.reset();
    } else {
      DecideEnd(standing, decision);
    }
    FillStatus(observed, standing, decision);
    RecordReplacements(observed, decision.status);
    return decision;
  }
  const api::TrainingJobSpec& spec = observed.job.spec;
  DecideMembers(observed, standing, decision);
  decision.members_again = decision.requeue_after;
  const bool awaits_rollback = AwaitsRollback(observed);
  if (!decision.directives.leave_finish && !awaits_rollback) {
    LookAgain(decision, WindUp(observed, decision.directives));
  }
  const bool enough = standing.members >= static_cast<size_t>(spec.workers.min_replicas);
  const bool training =
      !observed.coordinator.ending.finish_since || decision.directives.leave_finish;
  decision.directives.grant_leases = enough && training && !decision.directives.finish &&
                                     !observed.pausing() && !StopRequested(observed) &&
                                     !standing.returning;
  DecideLostPods(observed, decision);
  DecideLingeringPods(observed, decision);
  DecideStartedPods(observed, decision);
  DecideExcusedPods(observed, decision);
  DecideRefusedPods(observed, decision);
  DecideUnhealthyPods(observed, decision);
  if (!NewReplacements(observed).empty()) LookAgain(decision, kWritten);
  const std::vector<PodToDelete> urgent = decision.remove;
  DecidePods(observed, standing, decision);
  const std::set<MemberId> staying = StayingMembers(observed, decision);
  const bool saves = DecideLastCopy(observed, staying, decision);
  if (saves) {
    decision.remove = urgent;
  } else if (staying.empty()) {
    decision.directives.grant_leases = false;  // their batches would not be in the checkpoint
  } else if (!observed.pausing()) {
    LookAgain(decision, SchedulePeriodicTasks(observed, decision.directives));
  }
  if (spec.active_deadline_seconds || standing.members > 0) LookAgain(decision, kRefresh);
  LookAgain(decision, CheckUnconnectedScripts(observed).due_in);
  // The reservation changes with other jobs, and with time.
  if (const std::optional<GangDemand> demand = GangDemandOf(observed);
      observed.gives_way_to || (demand && demand->blocked && demand->can_give_way)) {
    LookAgain(decision, kRefresh);
  }
  // A worker whose write was given up may try again when it gets SIGTERM.
  const bool is_saved = !saves || api::IsTrue(observed.job.status.conditions, api::kSuspended);
  standing.suspended = spec.suspend && standing.members == 0 && !awaits_rollback && is_saved;
  FillStatus(observed, standing, decision);
  RecordReplacements(observed, decision.status);
  return decision;
}

}  // namespace grapevine::training_job
