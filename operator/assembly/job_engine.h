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
#include "operator/web/page.h"

namespace grapevine::assembly {

struct JobEngineOptions {
  std::set<std::string> name_spaces;            // whose jobs; empty: all
  std::string topology_listen = "127.0.0.1:0";  // host:port of the workers' streams; 0: a free one
  // host:port where pods reach it; empty: where it listens.
  std::string topology_address;
  std::string worker_image;         // see WorkerLaunch
  bool pod_network = false;         // the same
  bool watch_nodes = false;         // pods run on nodes, which may be lost
  bool companions = false;          // see ReconcilerParts
  std::string template_name_space;  // the same
  int threads = 1;                  // that reconcile
  Duration sync_limit = 10s;        // for the first lists to arrive
  std::function<bool()> give_up;    // asked during that wait: true ends it; may be empty
  // Namespace of the Secret with the certificate authority. Empty: no authority and no encryption.
  std::string authority_name_space;
  std::string run_token;                             // see AdmissionParts
  std::shared_ptr<::grpc::Service> beside;           // see TopologyServerOptions
  std::function<void(api::TrainingJobSpec&)> amend;  // see ReconcilerParts
  std::function<void()> on_refused;  // a worker could not prove which pod it is; may be empty
  // See ReconcilerParts; may be empty.
  std::function<void(const controller::Request&, const training_job::JobEvent&)> on_event;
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
  // The jobs in the cache, for the page. Valid as long as the engine.
  web::JobSource PageSource();

 private:
  api::TrainingJob Amended(const nlohmann::json& job) const;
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
  std::unique_ptr<authority::Admission> admission_;  // the same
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
