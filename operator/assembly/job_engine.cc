#include "operator/assembly/job_engine.h"

#include <algorithm>
#include <array>
#include <utility>

#include "api/labels.h"
#include "api/validation.h"
#include "base/log.h"
#include "base/tcp_address.h"
#include "operator/training_job/apply.h"
#include "operator/training_job/pods/lost_nodes.h"
#include "operator/training_job/pods/pod_reader.h"
#include "operator/training_job/status/learning.h"

namespace grapevine::assembly {

namespace {

constexpr Duration kSyncPoll = 100ms;

}  // namespace

using controller::Request;

JobEngine::JobEngine(controller::ApiClient* client, const Clock* clock, controller::Probe* probe,
                     JobEngineOptions options)
    : client_(client),
      clock_(clock),
      probe_(probe),
      options_(std::move(options)),
      coordinator_(
          *clock,
          [this](const coordinator::JobKey& job) { EnqueueWithViews({job.name_space, job.name}); }),
      jobs_(client, clock,
            {.resource = training_job::kTrainingJobs, .name_spaces = options_.name_spaces}),
      pods_(client, clock,
            {.resource = training_job::kPods,
             .name_spaces = options_.name_spaces,
             .selector = api::kJobNameLabel,
             .indexed_label = api::kJobNameLabel,
             .trim = training_job::TrimWorkerPod}),
      graphs_(
          client, clock,
          {.resource = training_job::kCommunicationGraphs, .name_spaces = options_.name_spaces}),
      nodes_(client, clock, {.resource = training_job::kNodes, .trim = training_job::TrimNode}) {}

std::vector<Part> JobEngine::Parts() {
  return {
      {"authority",  // before the port, which uses its certificate
       [this] { return FindAuthority(); },
       [this] {
         if (authority_) authority_->Stop();
         return absl::OkStatus();
       }},
      {"topology",  // before the reconciler, which tells pods its port
       [this] { return Listen(); },
       [this] {
         topology_.reset();
         admission_.reset();  // after the streams that wait for its verdicts have ended
         return absl::OkStatus();
       }},
      {"caches",  // before the reconciler, which reads only them
       [this] { return StartCaches(); },
       [this] {
         for (auto* cache : {&jobs_, &pods_, &graphs_, &nodes_}) cache->Stop();
         return absl::OkStatus();
       }},
      {"controller",
       [this] {
         StartController();
         return absl::OkStatus();
       },
       [this] {
         StopController();
         return absl::OkStatus();
       }},
      {"coordinator timer",  // last: the reconciler removes the members that it finds late
       [this] {
         ticker_ = std::jthread([this](const std::stop_token& stop) { Tick(stop); });
         return absl::OkStatus();
       },
       [this] {
         ticker_ = {};
         return absl::OkStatus();
       }},
  };
}

void JobEngine::Enqueue(const Request& job) {
  if (controller::Controller* queue = queue_) queue->Enqueue(job);
}

void JobEngine::EnqueueWithViews(const Request& job) {
  if (queue_ != nullptr) view_controller_->Enqueue(job);
  Enqueue(job);
}

coordinator::JobStats JobEngine::Stats(const Request& job) const {
  return coordinator_.Stats({job.name_space, job.name});
}

api::TrainingJob JobEngine::MutatedJob(const nlohmann::json& job) const {
  api::TrainingJob parsed = api::ParseTrainingJob(job).job;
  if (options_.hooks.mutate_spec) options_.hooks.mutate_spec(parsed.spec);
  return parsed;
}

std::vector<metrics::JobSample> JobEngine::Sample() const {
  std::vector<metrics::JobSample> samples;
  for (const controller::Object& object : jobs_.store().List()) {
    const Request key = controller::KeyOf(*object);
    const api::TrainingJobSpec spec = MutatedJob(*object).spec;
    const auto status = object->find("status");
    samples.push_back({.name_space = key.name_space,
                       .name = key.name,
                       .algorithm = spec.algorithm,
                       .desired_workers = spec.suspend ? 0 : api::AllReplicas(spec),
                       .min_workers = spec.workers.min_replicas,
                       .guessing_loss = training_job::GuessingLoss(spec),
                       .status = status == object->end() ? api::TrainingJobStatus()
                                                         : api::StatusFromJson(*status),
                       .stats = Stats(key)});
  }
  return samples;
}

web::JobSource JobEngine::WebUiSource() {
  web::JobSource source;
  source.list = [this] {
    std::vector<api::ObjectMeta> jobs;
    for (const controller::Object& job : jobs_.store().List()) {
      jobs.push_back(api::MetadataOf(*job));
    }
    return jobs;
  };
  source.stats = [this](const coordinator::JobKey& key) { return coordinator_.Stats(key); };
  source.job = [this](const coordinator::JobKey& key) -> std::optional<web::JobNow> {
    const controller::Object object = Find({key.name_space, key.name});
    if (object == nullptr) return std::nullopt;
    web::JobNow now{.job = MutatedJob(*object),
                    .stats = coordinator_.Stats(key),
                    .coordinator = coordinator_.Observe(key),
                    .at = clock_->Now()};
    const auto status = object->find("status");
    if (status != object->end()) now.job.status = api::StatusFromJson(*status);
    for (const controller::Object& each : pods_.store().OwnedBy(now.job.metadata.uid)) {
      const auto pod = training_job::ReadWorkerPod(*each, now.job.metadata.uid);
      if (pod && pod->active()) now.pods.push_back(pod->name);
    }
    return now;
  };
  return source;
}

std::string JobEngine::topology_address() const {
  if (!options_.server.advertised_address.empty()) return options_.server.advertised_address;
  const std::string host = HostIn(options_.server.listen);
  return HostPort(IsEverywhere(host) ? "127.0.0.1" : host, topology_port());
}

absl::Status JobEngine::FindAuthority() {
  if (options_.authentication.authority_name_space.empty()) return absl::OkStatus();
  authority_ = std::make_unique<authority::Authority>(
      client_,
      authority::AuthorityOptions{.name_space = options_.authentication.authority_name_space,
                                  .wall = [] { return std::chrono::system_clock::now(); }});
  if (absl::Status status = authority_->Load(); !status.ok()) return status;
  authority_->Start();
  return absl::OkStatus();
}

absl::Status JobEngine::Listen() {
  grpc_service::TopologyServerOptions options{.listen = options_.server.listen,
                                              .extra_service = options_.server.extra_service};
  if (authority_) {
    admission_ = std::make_unique<authority::Admission>(authority::AdmissionParts{
        .client = client_,
        .clock = clock_,
        .authority = authority_.get(),
        .jobs = &jobs_.store(),
        .pods = &pods_.store(),
        .run_token = options_.authentication.run_token,
        .on_refused = [this](const Request& job, const std::string& note) {
          if (options_.hooks.on_worker_refused) options_.hooks.on_worker_refused();
          if (options_.hooks.on_event) {
            options_.hooks.on_event(job,
                                    {.warning = true, .reason = "WorkerRefused", .note = note});
          }
        }});
    options.identity = [this] { return ServerIdentity(); };
    options.judge = [this](const auto& registration, const auto& proof, auto done) {
      admission_->Judge(registration, proof, std::move(done));
    };
  }
  auto server = grpc_service::TopologyServer::Start(coordinator_, options);
  if (server.ok()) topology_ = std::move(*server);
  return server.status();
}

// Returns the same object until the certificate changes.
std::shared_ptr<const TlsIdentity> JobEngine::ServerIdentity() {
  absl::StatusOr<KeyAndCertificate> now = authority_->server();
  MutexLock lock(mutex_);
  if (!now.ok()) {
    LogError("no certificate for the coordinator's port: {}", now.status().ToString());
  } else if (!identity_ || identity_->certificate != now->certificate) {
    identity_ = std::make_shared<const TlsIdentity>(
        TlsIdentity{.key = std::move(now->key), .certificate = std::move(now->certificate)});
  }
  return identity_;
}

absl::Status JobEngine::StartCaches() {
  jobs_.Subscribe([this](const controller::ObjectChange& change) {
    Enqueue(controller::KeyOf(change.now ? *change.now : *change.before));
  });
  pods_.Subscribe([this](const controller::ObjectChange& change) {
    EnqueueJobOf(change.now ? *change.now : *change.before);
  });
  if (options_.cluster.watch_nodes) {
    // Nothing waits for this cache: without the right to list nodes, pods are only replaced later.
    nodes_.Subscribe([this](const controller::ObjectChange& change) { OnNode(change); });
    nodes_.Start();
  }
  const std::array<controller::Informer*, 3> caches = {&jobs_, &pods_, &graphs_};
  for (auto* cache : caches) cache->Start();
  const Time deadline = clock_->Now() + options_.cache_sync.timeout;
  for (auto* cache : caches) {
    if (!WaitForSync(*cache, deadline)) {
      for (auto* started : caches) started->Stop();
      nodes_.Stop();
      return absl::DeadlineExceededError(
          "timed out waiting for the first lists from the API server; see the logs");
    }
  }
  return absl::OkStatus();
}

// Enqueues all jobs that have pods on the node.
void JobEngine::OnNode(const controller::ObjectChange& change) {
  if (queue_ == nullptr || !training_job::NodeFaresOtherwise(change)) return;
  const std::string name = controller::KeyOf(change.now ? *change.now : *change.before).name;
  for (const controller::Object& pod : pods_.store().List()) {
    if (pod->value("/spec/nodeName"_json_pointer, "") == name) EnqueueJobOf(*pod);
  }
}

void JobEngine::EnqueueJobOf(const nlohmann::json& pod) {
  const api::ObjectMeta metadata = api::MetadataOf(pod);
  const auto job = metadata.labels.find(api::kJobNameLabel);
  if (job != metadata.labels.end()) EnqueueWithViews({metadata.name_space, job->second});
}

bool JobEngine::WaitForSync(controller::Informer& cache, Time deadline) const {
  while (!cache.HasSynced()) {
    const Time now = clock_->Now();
    if (now >= deadline || (options_.cache_sync.cancelled && options_.cache_sync.cancelled()))
      return false;
    cache.WaitForSync(std::min(deadline, now + kSyncPoll));
  }
  return true;
}

void JobEngine::StartController() {
  training_job::WorkerLaunch launch{.coordinator_address = topology_address(),
                                    .image = options_.cluster.worker_image,
                                    .pod_network = options_.cluster.pod_network,
                                    .open_metrics = options_.cluster.open_metrics};
  if (authority_) launch.trusted = [this] { return authority_->trusted(); };
  reconciler_ = std::make_unique<training_job::TrainingJobReconciler>(
      training_job::ReconcilerParts{.client = client_,
                                    .jobs = &jobs_.store(),
                                    .pods = &pods_.store(),
                                    .graphs = &graphs_.store(),
                                    .nodes = [this]() -> const controller::ObjectStore* {
                                      return nodes_.HasSynced() ? &nodes_.store() : nullptr;
                                    },
                                    .coordinator = &coordinator_,
                                    .auxiliary_resources = options_.cluster.auxiliary_resources,
                                    .template_name_space = options_.cluster.template_name_space,
                                    .clock = clock_,
                                    .wall = [] { return std::chrono::system_clock::now(); },
                                    .mutate_spec = options_.hooks.mutate_spec,
                                    .on_event = options_.hooks.on_event},
      launch);
  controller_ = std::make_unique<controller::Controller>(
      reconciler_.get(), clock_, probe_,
      controller::ControllerOptions{.name = "trainingjob", .threads = options_.reconcile_threads});
  view_controller_ = std::make_unique<controller::Controller>(
      &reconciler_->views(), clock_, &unwatched_, controller::ControllerOptions{.name = "views"});
  queue_ = controller_.get();
  // The caches saw these before there was a queue.
  for (const controller::Object& job : jobs_.store().List()) Enqueue(controller::KeyOf(*job));
  controller_->Start();
  view_controller_->Start();
}

void JobEngine::StopController() {
  queue_ = nullptr;
  controller_->Stop();
  view_controller_->Stop();
}

void JobEngine::Tick(const std::stop_token& stop) {
  while (!stop.stop_requested()) {
    coordinator_.Tick();
    std::this_thread::sleep_for(coordinator::Coordinator::kTickInterval / 2);
  }
}

}  // namespace grapevine::assembly
