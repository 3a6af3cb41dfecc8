#include "cli/nodes/node_registry.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/ascii.h"
#include "api/labels.h"
#include "api/object_fields.h"
#include "base/secret.h"
#include "base/tcp_address.h"
#include "base/text.h"
#include "fmt/format.h"
#include "operator/controller/object_store.h"

namespace grapevine::nodes {
namespace {

using controller::kPods;
using controller::UidOf;
using nlohmann::json;

constexpr size_t kLongestName = 20;
constexpr size_t kKeyLength = 24;
constexpr size_t kLongestStatus = 64 << 10;
constexpr size_t kMostQuoted = 300;  // of a pod's last output
constexpr Duration kOwnPause = 5s;   // between two turns: this process did not run
constexpr Duration kSweep = 1s;

std::string PhaseIn(const json& status) { return api::Text(status, "phase"); }
std::string NodeOf(const json& pod) { return api::Text(api::Child(pod, "spec"), "nodeName"); }

// The first part of a host's name, in the letters that a pod's name may have.
std::string ToMachineName(const std::string& wish) {
  std::string name = wish.substr(0, std::min(wish.find('.'), kLongestName));
  for (char& c : name) c = absl::ascii_isalnum(c) ? absl::ascii_tolower(c) : '-';
  const size_t first = name.find_first_not_of('-');
  if (first == std::string::npos) return "machine";
  return name.substr(first, name.find_last_not_of('-') + 1 - first);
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

// Empty if the job can have members that only dial.
std::string WhyAllMustListen(const api::TrainingJobSpec& spec) {
  if (spec.algorithm != api::Algorithm::kAdPsgd) return api::ToString(spec.algorithm);
  const std::string policy = api::ToString(spec.graph.policy);
  return policy == "Ring" || policy == "Exponential" ? "the graph " + policy : "";
}

}  // namespace

NodeRegistry::NodeRegistry(NodeRegistryOptions parts)
    : parts_(std::move(parts)), turned_(parts_.clock->Now()), swept_(turned_) {}

absl::Status NodeRegistry::JudgeLocked(const v1::Offer& offer, const std::string& host,
                                       const absl::Status& reachable) const {
  std::string why;
  if (!ending_.empty()) {
    why = "the run is over";
  } else if (offer.places() < 1 || offer.places() > kMaxWorkers) {
    why = fmt::format("--workers: found {}, allowed is 1 to {}", offer.places(), kMaxWorkers);
  } else if (machines_.size() >= kMaxNodes) {
    why = fmt::format("the run has {} machines already", kMaxNodes);
  } else if (!offer.reaches_workers()) {
    why =
        "it reaches the run's port, but not those of the run's workers; start the run with --ports "
        "FIRST-LAST, and open these in the first machine's firewall or router";
  } else if (const std::string what = WhyAllMustListen(parts_.job.spec);
             !reachable.ok() && !what.empty()) {
    why = fmt::format(
        "the run cannot connect to {} ({}), and with {} all machines must be reachable; join with "
        "--ports FIRST-LAST, and open these in its firewall or router",
        HostPort(host, static_cast<int>(offer.probe_port())), std::string(reachable.message()),
        what);
  }
  return why.empty() ? absl::OkStatus() : absl::FailedPreconditionError(why);
}

bool NodeRegistry::IsAloneLocked() const {
  return machines_.size() == 1 && !parts_.has_own_workers();
}

bool NodeRegistry::OthersTrain(const Machine& machine) const {
  std::set<std::string> members = parts_.members();
  for (const json& pod : PodsOf(machine.name)) members.erase(controller::KeyOf(pod).name);
  return !members.empty();
}

std::string NodeRegistry::FreeNameLocked(const std::string& wish) const {
  std::set<std::string> taken = {kHeadNode};
  for (const api::WorkerGroup& group : parts_.job.spec.worker_groups) taken.insert(group.name);
  for (const auto& [key, machine] : machines_) taken.insert(machine.name);
  std::string name = wish;
  for (int number = 2; taken.contains(name); ++number) name = fmt::format("{}-{}", wish, number);
  return name;
}

absl::StatusOr<v1::Welcome> NodeRegistry::Join(const v1::Offer& offer, const std::string& host,
                                               const absl::Status& reachable) {
  MutexLock lock(mutex_);
  const std::string name = FreeNameLocked(ToMachineName(offer.name()));
  if (absl::Status status = JudgeLocked(offer, host, reachable); !status.ok()) {
    SayLocked(fmt::format("warning: machine {} ({}) is refused: {}", name, host,
                          std::string(status.message())));
    return status;
  }
  RemoveHomelessLocked();  // an earlier machine may have had the name
  v1::Welcome welcome;
  welcome.set_key(RandomText(kKeyLength));
  welcome.set_name(name);
  welcome.set_host(host);
  welcome.set_reachable(reachable.ok());
  machines_[welcome.key()] = {.name = name,
                              .places = offer.places(),
                              .reachable = reachable.ok(),
                              .saves = offer.saves(),
                              .heard = parts_.clock->Now()};
  ++revision_;
  SayLocked(fmt::format("machine {} ({}) joined with {}{}", name, host,
                        Counted(offer.places(), "worker"),
                        reachable.ok() ? "" : "; it cannot be reached, so it only dials out"));
  parts_.on_change();
  return welcome;
}

absl::StatusOr<v1::Orders> NodeRegistry::Sync(const v1::State& state) {
  MutexLock lock(mutex_);
  const auto found = machines_.find(state.key());
  if (found == machines_.end()) return absl::NotFoundError("the run has given this machine up");
  Machine& machine = found->second;
  machine.heard = parts_.clock->Now();
  if (std::exchange(machine.awaited, false))
    SayLocked(fmt::format("machine {} is back", machine.name));
  v1::Orders orders;
  orders.set_progress(progress_);
  orders.set_ending(ending_);
  if (state.gone()) {
    DropLocked(found, fmt::format("machine {} left", machine.name));
    return orders;
  }
  for (json& pod : PodsOf(machine.name)) {
    const std::string uid = UidOf(pod);
    const bool deleted = pod["metadata"].contains("deletionTimestamp");
    const auto its = std::ranges::find(state.pods(), uid, &v1::State::Pod::uid);
    if (its == state.pods().end() && (deleted || PhaseIn(pod["status"]) == "Running")) {
      Remove(pod);
      ++revision_;
      continue;
    }
    if (its != state.pods().end() && !its->status_json().empty()) {
      if (absl::Status status = TakeStatusLocked(machine, its->status_json(), pod); !status.ok()) {
        DropLocked(found, fmt::format("warning: machine {} is sent away: {}", machine.name,
                                      std::string(status.message())));
        return status;
      }
    }
    v1::Orders::Pod& order = *orders.add_pods();
    order.set_uid(uid);
    order.set_phase(PhaseIn(pod["status"]));
    order.set_deleted(deleted);
    if (its == state.pods().end() && order.phase() == "Pending") {
      order.set_json(pod.dump());
      machine.started[uid] = machine.heard;
    }
  }
  return orders;
}

absl::Status NodeRegistry::TakeStatusLocked(Machine& machine, const std::string& text, json& pod) {
  const json status = text.size() > kLongestStatus ? json() : json::parse(text, nullptr, false);
  const std::string phase = PhaseIn(status);
  if (phase != "Running" && phase != "Succeeded" && phase != "Failed") {
    return absl::FailedPreconditionError("it reported a status that no pod can have");
  }
  if (phase == PhaseIn(pod["status"])) return absl::OkStatus();  // it has missed the last answer
  const auto started = machine.started.find(UidOf(pod));
  const bool soon =
      started != machine.started.end() && machine.heard - started->second < kEarlyFailure;
  const int failures = phase == "Running"          ? machine.failures
                       : phase == "Failed" && soon ? machine.failures + 1
                                                   : 0;
  if (phase == "Failed" && failures >= kMaxFailures && !IsAloneLocked()) {
    return absl::FailedPreconditionError(
        fmt::format("{} of its workers failed soon after their start; the last: {}", failures,
                    CauseIn(status)));
  }
  json changed = pod;
  changed["status"] = status;
  // After a conflict the machine reports it again, since the phase still differs.
  if (auto written = parts_.client->UpdateStatus(kPods, changed); written.ok()) {
    pod = *std::move(written);
    machine.failures = failures;
    if (phase != "Running") machine.started.erase(UidOf(pod));
    ++revision_;
  }
  return absl::OkStatus();
}

void NodeRegistry::Tick(const std::string& progress, const std::string& ending) {
  MutexLock lock(mutex_);
  progress_ = progress;
  ending_ = ending;
  const Time now = parts_.clock->Now();
  const bool paused = now - std::exchange(turned_, now) > kOwnPause;
  for (auto it = machines_.begin(); it != machines_.end();) {
    const auto machine = it++;
    if (paused) machine->second.heard = now;
    const Duration silent = now - machine->second.heard;
    if (silent < kHeartbeatTimeout || (silent < kMaxOutage && !OthersTrain(machine->second)))
      continue;
    DropLocked(machine, fmt::format("machine {} is lost: no word for {} s", machine->second.name,
                                    silent / 1s));
  }
  if (now - swept_ >= kSweep) RemoveHomelessLocked();
}

void NodeRegistry::DropLocked(Machines::iterator machine, const std::string& news) {
  if (ending_.empty()) SayLocked(news);
  machines_.erase(machine);
  ++revision_;
  RemoveHomelessLocked();
  parts_.on_change();
}

// No kubelet would ever remove them. The operator may make one just after its machine has gone.
void NodeRegistry::RemoveHomelessLocked() {
  swept_ = parts_.clock->Now();
  std::set<std::string> nodes = {"", kHeadNode};
  for (const auto& [key, machine] : machines_) nodes.insert(machine.name);
  for (const json& pod : PodsOf("")) {
    if (!nodes.contains(NodeOf(pod))) Remove(pod);
  }
}

void NodeRegistry::SayLocked(std::string news) {
  if (news_.size() < kMaxNodes) news_.push_back(std::move(news));
}

json NodeRegistry::PodsOf(const std::string& machine) const {
  const std::string selector =
      machine.empty() ? "" : fmt::format("{}={}", api::kWorkerGroupLabel, machine);
  auto list = parts_.client->List(kPods, parts_.job.metadata.name_space, {.selector = selector});
  return list.ok() ? std::move((*list)["items"]) : json::array();
}

void NodeRegistry::Remove(const json& pod) const {
  const controller::Request key = controller::KeyOf(pod);
  parts_.client
      ->Delete(kPods, key.name_space, key.name, {.uid = UidOf(pod), .grace_period_seconds = 0})
      .IgnoreError();  // it is gone already
}

void NodeRegistry::AddGroups(api::TrainingJobSpec& spec) const {
  MutexLock lock(mutex_);
  for (const auto& [key, machine] : machines_) {
    api::WorkerGroup& group =
        spec.worker_groups.emplace_back(api::WorkerGroup{.name = machine.name,
                                                         .replicas = machine.places,
                                                         .pod_template = spec.workers.pod_template,
                                                         .may_fail = !IsAloneLocked()});
    group.pod_template["spec"]["nodeName"] = machine.name;
  }
}

int NodeRegistry::places() const {
  MutexLock lock(mutex_);
  int places = 0;
  for (const auto& [key, machine] : machines_) places += machine.places;
  return places;
}

std::string NodeRegistry::CanStartTraining(bool saved) const {
  MutexLock lock(mutex_);
  if (machines_.empty() || parts_.has_own_workers()) return "";
  for (const auto& [key, machine] : machines_) {
    if (machine.reachable && (machine.saves || !saved)) return "";
  }
  return fmt::format("training needs a worker here, or on a machine that can be reached{}",
                     saved ? " and sees the checkpoints" : "");
}

bool NodeRegistry::AnyActiveWithin(Duration time) const {
  MutexLock lock(mutex_);
  const Time since = parts_.clock->Now() - time;
  return std::ranges::any_of(machines_,
                             [&](const auto& each) { return each.second.heard > since; });
}

std::vector<std::string> NodeRegistry::TakeNews() {
  MutexLock lock(mutex_);
  return std::exchange(news_, {});
}

int64_t NodeRegistry::revision() const {
  MutexLock lock(mutex_);
  return revision_;
}

json NodeRegistry::Save() const {
  MutexLock lock(mutex_);
  json saved;
  for (const auto& [key, machine] : machines_) {
    saved[key] = {{"name", machine.name},
                  {"places", machine.places},
                  {"reachable", machine.reachable},
                  {"saves", machine.saves},
                  {"pods", PodsOf(machine.name)}};
  }
  return saved;
}

void NodeRegistry::Restore(const json& saved) {
  MutexLock lock(mutex_);
  for (const auto& [key, machine] : saved.items()) {
    const std::string name = machine.at("name");
    machines_[key] = {.name = name,
                      .places = machine.at("places"),
                      .reachable = machine.at("reachable"),
                      .saves = machine.at("saves"),
                      .awaited = true,
                      .heard = parts_.clock->Now()};
    for (json pod : machine.at("pods")) {
      if (pod.at("metadata").contains("deletionTimestamp")) continue;
      pod["metadata"].erase("resourceVersion");
      auto made = parts_.client->Create(kPods, pod);
      if (!made.ok()) continue;  // the operator makes another
      (*made)["status"] = pod.at("status");
      parts_.client->UpdateStatus(kPods, *made).IgnoreError();  // the machine reports it again
    }
    SayLocked(fmt::format("waiting for machine {}", name));
  }
}

}  // namespace grapevine::nodes
