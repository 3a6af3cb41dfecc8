#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "base/clock.h"
#include "base/mutex.h"
#include "base/supervisor.h"
#include "operator/authority/admission.h"
#include "operator/authority/authority.h"
#include "operator/controller/api_client.h"
#include "operator/controller/controller.h"
#include "operator/controller/informer.h"
#include "operator/controller/probe.h"
#include "operator/coordinator/coordinator.h"
#include "operator/grpc/topology_service.h"
#include "operator/metrics/operator_metrics.h"
#include "operator/training_job/training_job_reconciler.h"
#include "operator/web/web_ui.h"

namespace grapevine::assembly {

struct JobEngineOptions {
  // The coordinator's gRPC server. Addresses are host:port.
  struct Server {
    std::string listen = "127.0.0.1:0";  // port 0 picks a free one
    std::string advertised_address;      // where pods connect; empty: the listen address
    std::shared_ptr<::grpc::Service> extra_service;  // served on the same port; may be null
  };
  // How workers are authenticated.
  struct Authentication {
    // Namespace of the Secret with the certificate authority. Empty: no authentication and no TLS.
    std::string authority_name_space;
    std::string run_token;  // if set, workers present it instead of a service account token
  };
  // What a Kubernetes cluster has and a local run lacks.
  struct Cluster {
    std::string worker_image;          // for pods whose template names none
    std::string template_name_space;   // has PodTemplates for jobs of all namespaces; empty: none
    bool pod_network = false;          // each pod has its own IP address
    bool open_metrics = false;         // see training_job::WorkerLaunch
    bool watch_nodes = false;          // replace the pods of lost nodes
    bool auxiliary_resources = false;  // create a disruption budget, a Service and a PodGroup
  };
  // The wait for the informer caches at the start.
  struct CacheSync {
    Duration timeout = 10s;
    std::function<bool()> cancelled;  // polled; true ends the wait. May be empty.
  };
  // Each may be empty.
  struct Hooks {
    // Changes a job's spec before each decision. The stored resource is not changed.
    std::function<void(api::TrainingJobSpec&)> mutate_spec;
    std::function<void()> on_worker_refused;  // a worker failed authentication
    std::function<void(const controller::Request&, const training_job::JobEvent&)> on_event;
  };

  std::set<std::string> name_spaces;  // to watch; empty: all
  int reconcile_threads = 1;
  Server server;
  Authentication authentication;
  Cluster cluster;
  CacheSync cache_sync;
  Hooks hooks;
};

// Runs the TrainingJobs of one API server: the coordinator and its port, the caches, the reconciler
// and its queue. `grapevine run` and `grapevine operator` differ in the client that they give it
// and in what they add around it. Thread-safe; a Supervisor starts and stops its parts.
class JobEngine {
 public:
  // `client`, `clock` and `probe` must outlive it.
  JobEngine(controller::ApiClient* client, const Clock* clock, controller::Probe* probe,
            JobEngineOptions options);

  // In the order in which to start them.
  std::vector<Part> Parts();

  // Has the job reconciled. Jobs and pods that change do not need this: the caches enqueue them.
  void Enqueue(const controller::Request& job);

  // The coordinator's address, as pods are told it. REQUIRES: the part "topology" has started.
  std::string topology_address() const;
  int topology_port() const { return topology_->port(); }

  // As the cache has it; null for none.
  controller::Object Find(const controller::Request& job) const { return jobs_.store().Get(job); }
  coordinator::JobStats Stats(const controller::Request& job) const;
  // One for each job in the cache, for metrics.
  std::vector<metrics::JobSample> Sample() const;
  // The jobs in the cache, for the web UI. Valid as long as the engine.
  web::JobSource WebUiSource();

 private:
  api::TrainingJob MutatedJob(const nlohmann::json& job) const;
  absl::Status FindAuthority();
  absl::Status Listen();
  std::shared_ptr<const TlsIdentity> ServerIdentity();
  absl::Status StartCaches();
  // Members or pods of the job have changed, and with them perhaps its views.
  void EnqueueWithViews(const controller::Request& job);
  void EnqueueJobOf(const nlohmann::json& pod);
  void OnNode(const controller::ObjectChange& change);
  bool WaitForSync(controller::Informer& cache, Time deadline) const;
  void StartController();
  void StopController();
  void Tick(const std::stop_token& stop);

  controller::ApiClient* const client_;
  const Clock* const clock_;
  controller::Probe* const probe_;
  const JobEngineOptions options_;
  coordinator::Coordinator coordinator_;
  controller::Informer jobs_;
  controller::Informer pods_;
  controller::Informer graphs_;
  controller::Informer nodes_;
  std::unique_ptr<authority::Authority> authority_;  // null where there is none
  std::unique_ptr<authority::Admission> admission_;  // null without authority_
  Mutex mutex_;
  std::shared_ptr<const TlsIdentity> identity_ ABSL_GUARDED_BY(mutex_);
  std::unique_ptr<grpc_service::TopologyServer> topology_;
  std::unique_ptr<training_job::TrainingJobReconciler> reconciler_;
  controller::Probe unwatched_;  // views have no metrics of their own
  std::unique_ptr<controller::Controller> view_controller_;
  std::unique_ptr<controller::Controller> controller_;
  std::atomic<controller::Controller*> queue_ = nullptr;  // null while both take no names
  std::jthread ticker_;
};

}  // namespace grapevine::assembly
