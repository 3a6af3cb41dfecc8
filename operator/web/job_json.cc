#include "operator/web/job_json.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "api/meeting.h"
#include "operator/coordinator/last_evaluation.h"
#include "operator/web/chart_values.h"

namespace grapevine::web {
namespace {

using coordinator::Stage;
using nlohmann::json;

void Put(const std::string& name, const std::optional<double>& value, json& object) {
  if (value && std::isfinite(*value)) object[name] = Rounded(*value);
}

void Put(const std::string& name, const std::string& value, json& object) {
  if (!value.empty()) object[name] = value;
}

// The first condition that is true, as `kubectl get` shows it, or what keeps the job from running.
const api::Condition* ShownCondition(const std::vector<api::Condition>& conditions) {
  for (const char* type : {api::kFailed, api::kSucceeded, api::kSuspended, api::kDiverged,
                           api::kDegraded, api::kRunning}) {
    if (api::IsTrue(conditions, type)) return api::FindCondition(conditions, type);
  }
  return api::FindCondition(conditions, api::kRunning);
}

const std::string& TextOf(const api::Condition& condition, const JobNow& now) {
  return now.is_public && !condition.message.empty() ? condition.reason : condition.message;
}

json StateOf(const JobNow& now) {
  json state = {{"state", "Starting"}};
  const std::vector<api::Condition>& conditions = now.job.status.conditions;
  const api::Condition* const standing = ShownCondition(conditions);
  if (standing != nullptr && standing->status == "True") {
    const Stage stage = now.stats.stage;
    const bool ends = stage == Stage::kFinishing || stage == Stage::kFinalizing;
    state["state"] = standing->reason == "Stopped"             ? "Stopped"
                     : standing->type == api::kRunning && ends ? "Finishing"
                                                               : standing->type;
  }
  // A running job's message begins with its members, which are shown anyway.
  const bool tells =
      standing != nullptr && (standing->type != api::kRunning || standing->message.contains(';'));
  if (tells) Put("message", TextOf(*standing, now), state);
  json warnings = json::array();
  for (const char* type : {api::kCheckpointFailing, api::kWorkerWarning, api::kModelsApart}) {
    if (api::IsTrue(conditions, type)) {
      warnings.push_back(TextOf(*api::FindCondition(conditions, type), now));
    }
  }
  if (!warnings.empty()) state["warnings"] = std::move(warnings);
  return state;
}

// Samples/s below which a member counts as slow: a third of the median.
double SlowBelow(const coordinator::JobStats& stats) {
  std::vector<double> rates;
  for (const coordinator::MemberStats& member : stats.members) {
    if (member.alive) rates.push_back(member.samples_per_second);
  }
  if (rates.empty()) return 0;
  std::ranges::nth_element(rates, rates.begin() + rates.size() / 2);
  return rates[rates.size() / 2] / 3;
}

// Its speed is that of its last steps, however long ago those were.
bool PausesUnusually(const coordinator::RegistrantView& registrant,
                     const coordinator::MemberStats& reported) {
  constexpr double kSteps = 3;
  const auto steps = static_cast<double>(reported.steps);
  return !registrant.described_pause.empty() &&
         ToSeconds(registrant.pause) * steps >= kSteps * reported.trainer_seconds;
}

json MembersJson(const JobNow& now) {
  json members = json::object();
  std::map<api::MemberId, const coordinator::MemberStats*> stats;
  for (const coordinator::MemberStats& member : now.stats.members) stats[member.id] = &member;
  const double slow_below = SlowBelow(now.stats);
  for (const coordinator::RegistrantView& registrant : now.coordinator.registrants) {
    const api::MemberId id = registrant.rules.id;
    const graph::Member* in_graph = now.coordinator.graph->Find(id);
    const bool copies = registrant.rules.assigned == membership::Role::kCopy;
    json& member = members[std::to_string(id)];
    member = {{"pod", registrant.rules.pod}, {"state", copies ? "copying" : "starting"}};
    Put("address", registrant.address, member);
    const auto found = stats.find(id);
    if (in_graph == nullptr || found == stats.end()) continue;
    const coordinator::MemberStats& reported = *found->second;
    member["side"] = graph::SideName(in_graph->side);
    const bool slow = reported.samples_per_second > 0 && reported.samples_per_second < slow_below;
    const bool slowed = now.run ? now.run->slowed.contains(reported.pod) : slow;
    member["state"] = registrant.suspect ? "unhealthy" : slowed ? "slowed" : "training";
    member["steps"] = reported.steps;
    member["exchanges"] = reported.exchanges;
    Put("samplesPerSecond", reported.samples_per_second, member);
    if (PausesUnusually(registrant, reported)) {
      member["pause"] = registrant.described_pause;
      member["samplesPerSecond"] = 0;
    }
    Put("loss", reported.loss, member);
    Put("staleness", reported.mean_staleness_steps, member);
    Put("device", reported.device, member);
    json& partners = member["exchangedWith"] = json::object();
    for (const coordinator::MemberStats::Partner& partner : reported.partners) {
      partners[std::to_string(partner.member)] = partner.exchanges;
    }
  }
  for (const coordinator::RosterChange& change : now.stats.changes) {
    if (change.joined || now.at - change.noticed > kFarewell) continue;
    members[std::to_string(change.member)] = {{"pod", change.pod},
                                              {"state", change.lost ? "lost" : "left"}};
  }
  return members;
}

// The pods whose workers have not built their model yet.
json StartingJson(const JobNow& now) {
  std::set<std::string> pods(now.pods.begin(), now.pods.end());
  for (const coordinator::MemberStats& member : now.stats.members) pods.erase(member.pod);
  for (const auto& registrant : now.coordinator.registrants) pods.erase(registrant.rules.pod);
  return pods;
}

// Keyed by step, so that a merge patch has only the new points.
json CurvesJson(const JobNow& now) {
  json curves = json::object();
  if (!now.stats.curves) return curves;
  for (const auto& [name, points] : *now.stats.curves) {
    const bool is_private = now.is_public && now.job.spec.scripted && name != "loss";
    if (is_private || name.starts_with(coordinator::kResultCurves)) continue;
    for (const auto& [step, value] : points) {
      curves[name][std::to_string(step)] = std::isfinite(value) ? json(Rounded(value)) : "NaN";
    }
  }
  return curves;
}

void PutEnding(const JobNow& now, json& job) {
  const std::optional<api::ResultStatus>& result = now.job.status.result;
  if (result) {
    json& numbers = job["result"] = json::object();
    Put("loss", result->loss, numbers);
    Put("accuracy", result->accuracy, numbers);
    for (const auto& [name, value] : result->metrics) {
      if (!now.is_public) Put(name, value, numbers);
    }
  }
  const std::string& checkpoint =
      result && !result->checkpoint.empty() ? result->checkpoint : now.coordinator.checkpoint;
  if (now.is_public || checkpoint.empty()) return;
  job["checkpoint"] = checkpoint;
  if (now.run && job["state"] != api::kSucceeded) job["resumeCommand"] = now.run->resume_command;
}

}  // namespace

bool IsOver(const json& job) {
  const std::string state = job.value("state", "");
  return state == api::kSucceeded || state == api::kFailed || state == "Stopped";
}

json SummaryJson(const JobNow& now) {
  const coordinator::JobStats& stats = now.stats;
  const api::TrainingJobSpec& spec = now.job.spec;
  const api::TrainingJobStatus& status = now.job.status;
  json job = StateOf(now);
  job["namespace"] = now.job.metadata.name_space;
  job["name"] = now.job.metadata.name;
  job["algorithm"] = api::ToString(spec.algorithm);
  job["workers"] = {
      {"desired", spec.suspend ? 0 : api::AllReplicas(spec)},
      {"min", spec.workers.min_replicas},
      {"max", spec.workers.max_replicas},
      {"members", stats.graph_members},
      {"joined", stats.joined},
      {"left", stats.left},
      {"lost", stats.lost},
      {"failed", std::max<int64_t>(
                     0, status.workers.restarts - (now.run ? std::ssize(now.run->killed) : 0))}};
  // A new leader does not know a job that is over.
  Put("progress", now.coordinator.known ? stats.fraction : status.progress.percent / 100.0, job);
  Put("remainingSeconds", stats.remaining_seconds, job);
  Put("samplesPerSecond", stats.samples_per_second, job);
  Put("loss", stats.loss, job);
  if (const auto* last = LastEvaluation(stats)) Put("accuracy", last->accuracy, job);
  if (!now.coordinator.known && status.result) Put("accuracy", status.result->accuracy, job);
  return job;
}

json JobJson(const JobNow& now) {
  json job = SummaryJson(now);
  const graph::Graph& graph = *now.coordinator.graph;
  job["members"] = MembersJson(now);
  Put("runName", now.job.spec.run_name, job);
  job["starting"] = StartingJson(now);
  job["curves"] = CurvesJson(now);
  if (IsOver(job)) PutEnding(now, job);
  if (now.run && now.run->last_crash) {
    const Crash& crash = *now.run->last_crash;
    job["crash"] = {{"pod", crash.pod}, {"error", crash.error}, {"log", crash.log}};
  }
  if (!now.job.status.unhealthy_workers.empty()) {
    job["unhealthyWorkers"] = api::ToJson(now.job.status)["unhealthyWorkers"];
    for (json& worker : job["unhealthyWorkers"]) {
      if (now.is_public) worker.erase("message");
    }
  }
  if (now.is_public) {
    job["describeCommand"] = "kubectl --namespace " + now.job.metadata.name_space +
                             " describe trainingjob " + now.job.metadata.name;
  }
  job["dataEpochs"] = now.stats.total_data_epochs;
  Put("dataEpoch", now.stats.data_epochs, job);
  Put("exchangesPerSecond", now.stats.exchanges_per_second, job);
  if (const auto& exchange = now.stats.exchange) {
    job["exchange"] = {{"encoding", exchange->encoding}, {"everySteps", exchange->every_steps}};
    const double speed = exchange->megabits_per_second;
    if (speed > 0) job["exchange"]["megabitsPerSecond"] = speed;
  }
  Put("consensusDistance", now.stats.consensus_distance, job);
  job["epoch"] = now.coordinator.epoch;
  job["complete"] = graph.IsComplete();
  if (!graph.IsComplete()) {
    json& edges = job["edges"] = json::array();
    for (const graph::Edge& edge : graph.Edges()) edges.push_back({edge.active, edge.passive});
  }
  return job;
}

}  // namespace grapevine::web
