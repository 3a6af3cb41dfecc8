#include "operator/assembly/cluster_operator.h"

#include <unistd.h>

#include <cstdlib>
#include <random>
#include <thread>
#include <utility>

#include "api/labels.h"
#include "base/host_name.h"
#include "base/log.h"
#include "base/tcp_address.h"
#include "fmt/format.h"
#include "operator/training_job/apply.h"

namespace grapevine::assembly {
namespace {

constexpr char kLeaseName[] = "grapevine-operator";
constexpr Duration kSignalPoll = 100ms;
// For reconciliations under way at the end. A kubelet's grace period is nearly over by then too.
constexpr Duration kEndLimit = 30s;
constexpr Duration kSyncLimit = 60s;  // for the first lists

// Unique to each process, also after a restart of its container.
std::string MakeIdentity(const PodIdentity& pod) {
  std::random_device random;
  return fmt::format("{}_{:08x}{:08x}", pod.name.empty() ? HostName() : pod.name, random(),
                     random());
}

// Where pods reach the coordinator; empty: where it listens, on this machine.
std::string TopologyAddress(const ClusterOperatorOptions& options) {
  const std::string& ip = options.pod.ip;
  if (!options.topology_address.empty() || ip.empty()) return options.topology_address;
  const size_t colon = options.topology_listen.rfind(':');
  return HostPort(ip, std::atoi(options.topology_listen.c_str() + colon + 1));
}

bool IsPending(const sigset_t& signals) {
  sigset_t pending;
  sigpending(&pending);
  sigset_t both;
  sigandset(&both, &signals, &pending);
  return sigisemptyset(&both) == 0;
}

// Kills the process if an orderly shutdown takes too long, or after a second signal.
std::jthread WatchTheEnd(const sigset_t& signals) {
  return std::jthread([signals](const std::stop_token& stop) {
    const RealClock clock;
    const Time deadline = clock.Now() + kEndLimit;
    const timespec interval{.tv_sec = 0, .tv_nsec = kSignalPoll.count()};
    while (!stop.stop_requested()) {
      const bool again = sigtimedwait(&signals, nullptr, &interval) > 0;
      if (!again && clock.Now() < deadline) continue;
      LogError("{}: exiting immediately",
               again ? "a second signal" : "the orderly shutdown takes too long");
      _exit(1);
    }
  });
}

}  // namespace

ClusterOperator::ClusterOperator(controller::ApiClient* client, metrics::OperatorMetrics* metrics,
                                 const sigset_t& signals, ClusterOperatorOptions options)
    : client_(client),
      metrics_(metrics),
      signals_(signals),
      options_(std::move(options)),
      identity_(MakeIdentity(options_.pod)),
      elector_(client, &clock_,
               {.leader = {.identity = identity_},
                .name_space = options_.lease_name_space,
                .name = kLeaseName,
                .wall = [] { return std::chrono::system_clock::now(); }}),
      engine_(client, &clock_, metrics, EngineOptions()) {
  if (options_.page_address.empty()) return;
  web_ui_ = std::make_unique<web::WebUi>(web::WebUiOptions{
      .source = engine_.WebUiSource(), .elsewhere = [this] { return WhereJobsAre(); }});
}

JobEngineOptions ClusterOperator::EngineOptions() {
  return {
      .name_spaces = options_.name_spaces,
      .reconcile_threads = options_.threads,
      .server = {.listen = options_.topology_listen,
                 .advertised_address = TopologyAddress(options_)},
      .authentication = {.authority_name_space = options_.lease_name_space},
      .cluster = {.worker_image = options_.worker_image,
                  .template_name_space = options_.lease_name_space,
                  .pod_network = true,
                  .open_metrics = !web::IsLoopback(options_.metrics_address),
                  .watch_nodes = true,
                  .auxiliary_resources = true},
      .cache_sync = {.timeout = kSyncLimit, .cancelled = [this] { return IsPending(signals_); }},
      .hooks = {
          .on_worker_refused = [this] { metrics_->OnWorkerRefused(); },
          .on_event = [this](const controller::Request& job,
                             const training_job::JobEvent& event) { RecordEvent(job, event); }}};
}

absl::Status ClusterOperator::Run() {
  Supervisor outer(OuterParts());
  if (absl::Status status = outer.Start(); !status.ok()) return status;
  LogInfo("metrics on port {}, probes on port {}", metrics_->port(), health_->port());
  const absl::Status status = Lead();
  ending_ = true;
  const std::jthread watcher = WatchTheEnd(signals_);
  const absl::Status stopped = outer.Stop();  // the lease is given back once the engine has stopped
  return status.ok() ? stopped : status;
}

// Waits until this process leads, then runs the engine.
absl::Status ClusterOperator::Lead() {
  const timespec interval{.tv_sec = 0, .tv_nsec = kSignalPoll.count()};
  Supervisor leader(LeaderParts());
  bool started = false;
  while (true) {
    if (sigtimedwait(&signals_, nullptr, &interval) > 0) break;
    if (options_.leader_elect && elector_.lost()) {
      // Another replica may lead by now, so nothing is finished first.
      LogError("this process is no longer the leader and exits");
      _exit(1);
    }
    if (started || (options_.leader_elect && !elector_.leading())) continue;
    started = true;
    leads_ = true;
    if (absl::Status status = leader.Start(); !status.ok()) return status;
    runs_ = true;
    LogInfo("the coordinator listens at {}", engine_.topology_address());
  }
  LogInfo("shutting down after a signal");
  ending_ = true;
  runs_ = false;
  const std::jthread watcher = WatchTheEnd(signals_);
  return leader.Stop();
}

// It shows the jobs of all namespaces without a login, so it does not share the port of the
// metrics.
absl::Status ClusterOperator::ServeWebUi() {
  if (!web_ui_) return absl::OkStatus();
  auto server = HttpServer::Serve(options_.page_address, [this](const HttpRequest& request) {
    return web_ui_->Answer(request);
  });
  if (!server.ok()) return server.status();
  web_server_ = *std::move(server);
  LogInfo("web UI on port {}", web_server_->port());
  return absl::OkStatus();
}

std::vector<Part> ClusterOperator::OuterParts() {
  const auto nothing = [] { return absl::OkStatus(); };
  return {
      {"metrics",  // first: it reports on all other parts
       [this] { return metrics_->Serve(options_.metrics_address); },
       [this] {
         metrics_->StopServing();
         return absl::OkStatus();
       }},
      {"web UI", [this] { return ServeWebUi(); },
       [this] {
         web_server_.reset();
         return absl::OkStatus();
       }},
      {"health",
       [this] {
         auto server = health::HealthServer::Serve({.address = options_.health_address,
                                                    .live = [this] { return elector_.Health(); },
                                                    .ready = [this] { return Ready(); }});
         if (server.ok()) health_ = std::move(*server);
         return server.status();
       },
       nothing},  // it says "not ready" until the process has ended
      {"events",
       [this] {
         events_ = std::make_unique<controller::EventRecorder>(
             client_, &clock_,
             controller::EventRecorderOptions{.controller = "grapevine.dev/operator",
                                              .instance = identity_,
                                              .seed = std::hash<std::string>()(identity_)});
         return absl::OkStatus();
       },
       [this] {
         events_.reset();  // writes the last events
         return absl::OkStatus();
       }},
      {"election",  // stopped first, to give the lease back soon: the engine has stopped by then
       [this] {
         if (options_.leader_elect) elector_.Start();
         return absl::OkStatus();
       },
       [this] {
         elector_.Stop();
         return absl::OkStatus();
       }},
  };
}

std::vector<Part> ClusterOperator::LeaderParts() {
  std::vector<Part> parts = engine_.Parts();
  parts.push_back({"leader label",  // last: workers may come once the coordinator knows its jobs
                   [this] { return BearLabel(); }, [this] { return DropLabel(); }});
  return parts;
}

// Takes the label off other pods first: a leader that was killed, or whose machine was lost, still
// has it.
absl::Status ClusterOperator::BearLabel() {
  metrics_->SetLeading(true);
  if (options_.pod.name.empty() || options_.pod.name_space.empty()) return absl::OkStatus();
  const auto bearers = client_->List(training_job::kPods, options_.pod.name_space,
                                     {.selector = fmt::format("{}=true", api::kLeaderLabel)});
  if (!bearers.ok()) return bearers.status();
  for (const nlohmann::json& pod : bearers->value("items", nlohmann::json::array())) {
    const std::string name = controller::KeyOf(pod).name;
    if (name == options_.pod.name) continue;
    absl::Status status = Label(name, false);
    if (!status.ok() && !absl::IsNotFound(status)) return status;
  }
  return Label(options_.pod.name, true);
}

absl::Status ClusterOperator::DropLabel() {
  metrics_->SetLeading(false);
  if (options_.pod.name.empty() || options_.pod.name_space.empty()) return absl::OkStatus();
  return Label(options_.pod.name, false);
}

absl::Status ClusterOperator::Label(const std::string& pod, bool leader) {
  const nlohmann::json value = leader ? nlohmann::json("true") : nlohmann::json(nullptr);
  return client_
      ->Patch(training_job::kPods, options_.pod.name_space, pod,
              {{"metadata", {{"labels", {{api::kLeaderLabel, value}}}}}})
      .status();
}

absl::Status ClusterOperator::Ready() const {
  if (ending_) return absl::UnavailableError("it is shutting down");
  if (leads_ && !runs_) return absl::UnavailableError("the new leader is still starting");
  return absl::OkStatus();
}

// For the page of an operator that does not lead, and so has no jobs.
std::string ClusterOperator::WhereJobsAre() const {
  if (runs_) return "";
  const std::string holder = elector_.holder();
  const std::string pod = holder.substr(0, holder.rfind('_'));
  if (leads_ || pod.empty()) return "The operator is starting.";
  std::string leads = fmt::format("This operator is on standby. The leader is {}.", pod);
  if (options_.pod.name.empty()) return leads;
  return fmt::format("{}\nkubectl port-forward --namespace {} pod/{} 8080:page", leads,
                     options_.pod.name_space, pod);
}

void ClusterOperator::RecordEvent(const controller::Request& job,
                                  const training_job::JobEvent& event) {
  if (web_ui_) web_ui_->Note({job.name_space, job.name}, event.warning, event.note, event.reason);
  const controller::Object object = engine_.Find(job);
  events_->Record({.regarding = {.api_version = api::kApiVersion,
                                 .kind = api::kTrainingJobKind,
                                 .name_space = job.name_space,
                                 .name = job.name,
                                 .uid = object ? controller::UidOf(*object) : ""},
                   .warning = event.warning,
                   .reason = event.reason,
                   .action = "Reconcile",
                   .note = event.note});
}

}  // namespace grapevine::assembly
