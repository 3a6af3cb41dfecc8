#include "cli/nodes/node_registry.h"

#include <algorithm>
#include <chrono>
#include <limits>
#include <set>
#include <string_view>
#include <utility>

#include "absl/strings/ascii.h"
#include "api/labels.h"
#include "api/object_fields.h"
#include "api/validation.h"
#include "base/json_dump.h"
#include "base/secret.h"
#include "base/tcp_address.h"
#include "base/text.h"
#include "cli/files/object_name.h"
#include "cli/local/pod_process.h"
#include "cli/nodes/message_checks.h"
#include "cli/output/messages.h"
#include "fmt/format.h"
#include "operator/controller/object_store.h"

namespace grapevine::nodes {
namespace {

using controller::kPods;
using controller::UidOf;
using nlohmann::json;

constexpr size_t kLongestName = 20;
constexpr size_t kKeyLength = 24;
constexpr size_t kMostQuoted = 300;   // of a pod's last output
constexpr Duration kMaxTickGap = 5s;  // a longer gap means that this process was suspended
constexpr Duration kSweepPeriod = 1s;

std::string PhaseIn(const json& status) { return api::Text(status, "phase"); }
std::string NodeOf(const json& pod) { return api::Text(api::Child(pod, "spec"), "nodeName"); }

bool GracePeriodIsOver(const json& pod) {
  const auto end = api::ParseWallTime(api::Text(api::Child(pod, "metadata"), "deletionTimestamp"));
  return end && std::chrono::system_clock::now() >= *end;
}

// The first label of a hostname, in a form that can be part of a pod's name.
std::string ToNodeName(const std::string& hostname) {
  return files::ToObjectName(hostname.substr(0, hostname.find('.')), kLongestName, "machine");
}

v1::Orders::Result ToProto(files::JobResult result) {
  switch (result) {
    case files::JobResult::kSucceeded:
      return v1::Orders::SUCCEEDED;
    case files::JobResult::kFailed:
      return v1::Orders::FAILED;
    case files::JobResult::kStopped:
      return v1::Orders::STOPPED;
  }
  return v1::Orders::RESULT_UNSPECIFIED;
}

// "exit status 1: ModuleNotFoundError: ...", with the last line of the pod's output.
std::string CauseIn(const json& status) {
  const auto path = "/containerStatuses/0/state/terminated"_json_pointer;
  const json ended = status.contains(path) ? status[path] : json();
  std::string output = api::Text(ended, "message");
  absl::StripTrailingAsciiWhitespace(&output);
  output.erase(0, output.rfind('\n') + 1);
  return fmt::format("exit status {}{}{}", api::Child(ended, "exitCode").dump(),
                     output.empty() ? "" : ": ", Beginning(output, kMostQuoted));
}

// The setting that requires all workers to accept connections; empty if there is none.
std::string WhyAllMustListen(const api::TrainingJobSpec& spec) {
  if (spec.algorithm != api::Algorithm::kAdPsgd) return api::ToString(spec.algorithm);
  const std::string policy = api::ToString(spec.graph.policy);
  return policy == "Ring" || policy == "Exponential" ? "the graph " + policy : "";
}

}  // namespace

NodeRegistry::NodeRegistry(NodeRegistryOptions options)
    : options_(std::move(options)), last_tick_(options_.clock->Now()), last_sweep_(last_tick_) {}

absl::Status NodeRegistry::CheckOfferLocked(const v1::Offer& offer, const std::string& host,
                                            const absl::Status& reachable) const {
  std::string why;
  if (result_) {
    why = "the job has finished";
  } else if (offer.places() < 1 || offer.places() > kMaxWorkers) {
    why = fmt::format("--workers must be from 1 to {}, got {}", kMaxWorkers, offer.places());
  } else if (WorkersLocked() + offer.places() > api::kMaxReplicas) {
    why = fmt::format("the nodes must have at most {} workers together, got {}", api::kMaxReplicas,
                      WorkersLocked() + offer.places());
  } else if (offer.probe_port() > std::numeric_limits<uint16_t>::max()) {
    why = fmt::format("probe_port must be a port, got {}", offer.probe_port());
  } else if (nodes_.size() >= kMaxNodes) {
    why = fmt::format("the job already has the maximum of {} nodes", kMaxNodes);
  } else if (!offer.reaches_workers()) {
    why =
        "the node can connect to the head, but not to the head's workers; start grapevine run with "
        "--ports FIRST-LAST, and open these ports in the head's firewall or router";
  } else if (const std::string what = WhyAllMustListen(options_.job.spec);
             !reachable.ok() && !what.empty()) {
    why = fmt::format(
        "the head cannot connect to {} ({}), and with {} all nodes must be reachable; join with "
        "--ports FIRST-LAST, and open these ports in the node's firewall or router",
        HostPort(host, static_cast<int>(offer.probe_port())), std::string(reachable.message()),
        what);
  }
  return why.empty() ? absl::OkStatus() : absl::FailedPreconditionError(why);
}

bool NodeRegistry::IsAloneLocked() const {
  return nodes_.size() == 1 && !options_.has_own_workers();
}

bool NodeRegistry::OthersHaveReadyWorkers(const Node& node) const {
  std::set<std::string> ready = options_.ready_pods();
  for (const json& pod : PodsOf(node.name)) ready.erase(controller::KeyOf(pod).name);
  return !ready.empty();
}

std::string NodeRegistry::FreeNameLocked(const std::string& wanted) const {
  std::set<std::string> taken = {kHeadNode};
  for (const api::WorkerGroup& group : options_.job.spec.worker_groups) taken.insert(group.name);
  for (const auto& [key, node] : nodes_) taken.insert(node.name);
  std::string name = wanted;
  for (int number = 2; taken.contains(name); ++number) name = fmt::format("{}-{}", wanted, number);
  return name;
}

absl::StatusOr<v1::Welcome> NodeRegistry::Join(const v1::Offer& offer, const std::string& host,
                                               const absl::Status& reachable) {
  MutexLock lock(mutex_);
  const std::string name = FreeNameLocked(ToNodeName(offer.name()));
  if (absl::Status status = CheckOfferLocked(offer, host, reachable); !status.ok()) {
    AddMessageLocked(output::kNodeRejected(name, host, std::string(status.message())));
    return status;
  }
  RemoveOrphanedPodsLocked();  // an earlier node may have had the name
  v1::Welcome welcome;
  welcome.set_key(RandomText(kKeyLength));
  welcome.set_name(name);
  welcome.set_host(host);
  welcome.set_reachable(reachable.ok());
  nodes_[welcome.key()] = {.name = name,
                           .workers = offer.places(),
                           .reachable = reachable.ok(),
                           .saves = offer.saves(),
                           .last_call = options_.clock->Now()};
  ++revision_;
  const auto& joined = reachable.ok() ? output::kNodeJoined : output::kUnreachableNodeJoined;
  AddMessageLocked(joined(name, host, Counted(offer.places(), "worker")));
  options_.on_change();
  return welcome;
}

absl::StatusOr<v1::Orders> NodeRegistry::Sync(const v1::State& state) {
  MutexLock lock(mutex_);
  const auto found = nodes_.find(state.key());
  if (found == nodes_.end()) return absl::NotFoundError("the head has marked this node as lost");
  Node& node = found->second;
  node.last_call = options_.clock->Now();
  if (std::exchange(node.awaited, false)) AddMessageLocked(output::kNodeReconnected(node.name));
  v1::Orders orders;
  orders.set_progress(progress_.plain);
  orders.set_terminal_progress(progress_.text);
  orders.set_chief(chief_);
  if (result_) {
    orders.set_result(ToProto(*result_));
    orders.set_ending(files::ToString(*result_));
  }
  if (state.gone()) {
    DropLocked(found, output::kNodeLeft(node.name));
    return orders;
  }
  std::map<std::string_view, const v1::State::Pod*> reports;  // by uid
  for (const v1::State::Pod& report : state.pods()) reports.emplace(report.uid(), &report);
  for (json& pod : PodsOf(node.name)) {
    const std::string uid = UidOf(pod);
    const bool deleted = pod["metadata"].contains("deletionTimestamp");
    const v1::State::Pod* const its = reports.contains(uid) ? reports.at(uid) : nullptr;
    const bool gone = its == nullptr && (deleted || PhaseIn(pod["status"]) == "Running");
    if (gone || GracePeriodIsOver(pod)) {  // the node kills a worker that its orders lack
      Remove(pod);
      ++revision_;
      continue;
    }
    if (its != nullptr && !its->status_json().empty()) {
      if (absl::Status status = TakeStatusLocked(node, its->status_json(), pod); !status.ok()) {
        DropLocked(found, output::kNodeRemoved(node.name, std::string(status.message())));
        return status;
      }
    }
    v1::Orders::Pod& order = *orders.add_pods();
    order.set_uid(uid);
    order.set_phase(PhaseIn(pod["status"]));
    order.set_deleted(deleted);
    if (its == nullptr && order.phase() == "Pending") {
      order.set_json(DumpJson(pod));
      node.started[uid] = node.last_call;
    }
  }
  return orders;
}

absl::Status NodeRegistry::TakeStatusLocked(Node& node, const std::string& text, json& pod) {
  const std::optional<json> status = ReadPodStatus(text, pod, std::chrono::system_clock::now());
  if (!status) return absl::FailedPreconditionError("it reported an invalid pod status");
  const std::string phase = PhaseIn(*status);
  const std::string before = PhaseIn(pod["status"]);
  // It has missed the last answer, or this call was overtaken by a later one.
  if (phase == before || before == "Succeeded" || before == "Failed") return absl::OkStatus();
  const auto started = node.started.find(UidOf(pod));
  const bool soon =
      started != node.started.end() && node.last_call - started->second < kEarlyFailure;
  const bool failed_soon = soon && local::HasFailed(*status);
  const int failures = phase == "Running" ? node.failures : failed_soon ? node.failures + 1 : 0;
  if (phase == "Failed" && failures >= kMaxFailures && !IsAloneLocked()) {
    return absl::FailedPreconditionError(
        fmt::format("{} of its workers in a row failed soon after starting, the last with {}",
                    failures, CauseIn(*status)));
  }
  json changed = pod;
  changed["status"] = *status;
  // After a conflict the node reports it again, since the phase still differs.
  if (auto written = options_.client->UpdateStatus(kPods, changed); written.ok()) {
    pod = *std::move(written);
    node.failures = failures;
    if (phase != "Running") node.started.erase(UidOf(pod));
    ++revision_;
  }
  return absl::OkStatus();
}

void NodeRegistry::Finish(files::JobResult result) {
  MutexLock lock(mutex_);
  result_ = result;
}

void NodeRegistry::Tick(const output::Message& progress, const std::string& chief) {
  MutexLock lock(mutex_);
  progress_ = progress;
  chief_ = chief;
  const Time now = options_.clock->Now();
  const bool paused = now - std::exchange(last_tick_, now) > kMaxTickGap;
  for (auto it = nodes_.begin(); it != nodes_.end();) {
    const auto node = it++;
    if (paused) node->second.last_call = now;
    const Duration silent = now - node->second.last_call;
    if (silent < kHeartbeatTimeout ||
        (silent < kMaxOutage && !OthersHaveReadyWorkers(node->second))) {
      continue;
    }
    DropLocked(node, output::kNodeLost(node->second.name, silent / 1s));
  }
  if (now - last_sweep_ >= kSweepPeriod) RemoveOrphanedPodsLocked();
}

void NodeRegistry::DropLocked(Nodes::iterator node, const output::Message& message) {
  if (!result_) AddMessageLocked(message);
  nodes_.erase(node);
  ++revision_;
  RemoveOrphanedPodsLocked();
  options_.on_change();
}

// No kubelet would ever remove them. The operator may make one just after its node has gone.
void NodeRegistry::RemoveOrphanedPodsLocked() {
  last_sweep_ = options_.clock->Now();
  std::set<std::string> nodes = {"", kHeadNode};
  for (const auto& [key, node] : nodes_) nodes.insert(node.name);
  for (const json& pod : PodsOf("")) {
    if (!nodes.contains(NodeOf(pod))) Remove(pod);
  }
}

void NodeRegistry::AddMessageLocked(output::Message message) {
  if (messages_.size() < kMaxNodes) messages_.push_back(std::move(message));
}

json NodeRegistry::PodsOf(const std::string& node) const {
  const std::string selector =
      node.empty() ? "" : fmt::format("{}={}", api::kWorkerGroupLabel, node);
  auto list =
      options_.client->List(kPods, options_.job.metadata.name_space, {.selector = selector});
  return list.ok() ? std::move((*list)["items"]) : json::array();
}

void NodeRegistry::Remove(const json& pod) const {
  const controller::Request key = controller::KeyOf(pod);
  options_.client
      ->Delete(kPods, key.name_space, key.name, {.uid = UidOf(pod), .grace_period_seconds = 0})
      .IgnoreError();  // it is gone already
}

void NodeRegistry::AddGroups(api::TrainingJobSpec& spec) const {
  MutexLock lock(mutex_);
  for (const auto& [key, node] : nodes_) {
    api::WorkerGroup& group =
        spec.worker_groups.emplace_back(api::WorkerGroup{.name = node.name,
                                                         .replicas = node.workers,
                                                         .pod_template = spec.workers.pod_template,
                                                         .may_fail = !IsAloneLocked()});
    group.pod_template["spec"]["nodeName"] = node.name;
  }
}

int NodeRegistry::workers() const {
  MutexLock lock(mutex_);
  return WorkersLocked();
}

int NodeRegistry::WorkersLocked() const {
  int workers = 0;
  for (const auto& [key, node] : nodes_) workers += node.workers;
  return workers;
}

bool NodeRegistry::BlocksStart(bool has_checkpoint) const {
  MutexLock lock(mutex_);
  if (nodes_.empty() || options_.has_own_workers()) return false;
  return std::ranges::none_of(nodes_, [&](const auto& each) {
    return each.second.reachable && (each.second.saves || !has_checkpoint);
  });
}

bool NodeRegistry::AnyActiveWithin(Duration time) const {
  MutexLock lock(mutex_);
  const Time since = options_.clock->Now() - time;
  return std::ranges::any_of(nodes_,
                             [&](const auto& each) { return each.second.last_call > since; });
}

std::vector<output::Message> NodeRegistry::TakeMessages() {
  MutexLock lock(mutex_);
  return std::exchange(messages_, {});
}

int64_t NodeRegistry::revision() const {
  MutexLock lock(mutex_);
  return revision_;
}

json NodeRegistry::Save() const {
  MutexLock lock(mutex_);
  json saved;
  for (const auto& [key, node] : nodes_) {
    saved[key] = {{"name", node.name},
                  {"places", node.workers},
                  {"reachable", node.reachable},
                  {"saves", node.saves},
                  {"pods", PodsOf(node.name)}};
  }
  return saved;
}

void NodeRegistry::Restore(const json& saved) {
  MutexLock lock(mutex_);
  for (const auto& [key, node] : saved.items()) {
    const std::string name = node.at("name");
    nodes_[key] = {.name = name,
                   .workers = node.at("places"),
                   .reachable = node.at("reachable"),
                   .saves = node.at("saves"),
                   .awaited = true,
                   .last_call = options_.clock->Now()};
    for (json pod : node.at("pods")) {
      if (pod.at("metadata").contains("deletionTimestamp")) continue;
      pod["metadata"].erase("resourceVersion");
      auto made = options_.client->Create(kPods, pod);
      if (!made.ok()) continue;  // the operator makes another
      (*made)["status"] = pod.at("status");
      options_.client->UpdateStatus(kPods, *made).IgnoreError();  // the node reports it again
    }
    AddMessageLocked(output::kWaitingForNode(name));
  }
}

}  // namespace grapevine::nodes
