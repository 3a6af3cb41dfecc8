#include "operator/web/job_json.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <string>
#include <vector>

#include "api/meeting.h"
#include "operator/web/chart_values.h"

namespace grapevine::web {
namespace {

using coordinator::Stage;
using nlohmann::json;

void Put(const char* name, const std::optional<double>& value, json& object) {
  if (value && std::isfinite(*value)) object[name] = Rounded(*value);
}

void Put(const char* name, const std::string& value, json& object) {
  if (!value.empty()) object[name] = value;
}

// The first condition that is true, as `kubectl get` shows it, or what keeps the job from running.
const api::Condition* ShownCondition(const std::vector<api::Condition>& conditions) {
  for (const char* type :
       {api::kFailed, api::kSucceeded, api::kSuspended, api::kDegraded, api::kRunning}) {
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
    const bool slowed = now.slowed ? now.slowed->contains(reported.pod) : slow;
    member["state"] = registrant.suspect ? "unhealthy" : slowed ? "slowed" : "training";
    member["steps"] = reported.steps;
    member["exchanges"] = reported.exchanges;
    Put("samplesPerSecond", reported.samples_per_second, member);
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

}  // namespace

json SummaryJson(const JobNow& now) {
  const coordinator::JobStats& stats = now.stats;
  const api::TrainingJobSpec& spec = now.job.spec;
  const api::TrainingJobStatus& status = now.job.status;
  json job = StateOf(now);
  job["namespace"] = now.job.metadata.name_space;
  job["name"] = now.job.metadata.name;
  job["algorithm"] = api::ToString(spec.algorithm);
  job["workers"] = {{"desired", spec.suspend ? 0 : api::AllReplicas(spec)},
                    {"min", spec.workers.min_replicas},
                    {"max", spec.workers.max_replicas},
                    {"members", stats.graph_members},
                    {"joined", stats.joined},
                    {"left", stats.left},
                    {"lost", stats.lost}};
  // A new leader does not know a job that is over.
  Put("progress", now.coordinator.known ? stats.fraction : status.progress.percent / 100.0, job);
  Put("remainingSeconds", stats.remaining_seconds, job);
  Put("samplesPerSecond", stats.samples_per_second, job);
  Put("loss", stats.loss, job);
  Put("accuracy", AccuracyOf(stats), job);
  if (!now.coordinator.known && status.result) Put("accuracy", status.result->accuracy, job);
  return job;
}

json JobJson(const JobNow& now) {
  json job = SummaryJson(now);
  const graph::Graph& graph = *now.coordinator.graph;
  job["members"] = MembersJson(now);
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
