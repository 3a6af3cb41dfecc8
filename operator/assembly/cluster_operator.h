#pragma once

#include <signal.h>

#include <atomic>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "base/clock.h"
#include "base/http_server.h"
#include "base/supervisor.h"
#include "operator/assembly/job_engine.h"
#include "operator/controller/api_client.h"
#include "operator/controller/event_recorder.h"
#include "operator/controller/leader_elector.h"
#include "operator/health/health_server.h"
#include "operator/metrics/operator_metrics.h"

namespace grapevine::assembly {

// This process's pod, as the downward API names it. Empty outside a cluster.
struct PodIdentity {
  std::string name;        // POD_NAME
  std::string name_space;  // POD_NAMESPACE
  std::string ip;          // POD_IP
};

struct ClusterOperatorOptions {
  std::set<std::string> name_spaces;  // whose jobs; empty: all
  std::string topology_listen;        // host:port, as are all addresses here
  std::string topology_address;  // where pods reach it; empty: this pod's IP, or where it listens
  std::string worker_image;      // for pods whose template names none
  std::string metrics_address;   // if it is a loopback address, so are those of the workers
  std::string health_address;
  bool leader_elect = true;
  std::string lease_name_space;  // the operator's own; the authority's Secret is there too
  int threads = 1;               // that reconcile jobs
  std::string page_address;      // of the web UI; empty: it is not served
  PodIdentity pod;
};

// The operator of a cluster. Every replica serves metrics and probes and takes part in the leader
// election. Only the leader runs the engine, and only its pod has the label by which the topology
// Service finds it. Lives on the thread that calls Run, except for the threads of its parts.
class ClusterOperator {
 public:
  // `client` and `metrics` must outlive it. REQUIRES: `signals` are blocked in every thread.
  ClusterOperator(controller::ApiClient* client, metrics::OperatorMetrics* metrics,
                  const sigset_t& signals, ClusterOperatorOptions options);

  // Returns after one of the signals, or with an error if a part does not start. If the lease is
  // lost, the process exits at once; the kubelet then restarts it.
  absl::Status Run();

  std::vector<metrics::JobSample> Sample() const { return engine_.Sample(); }

 private:
  std::vector<Part> OuterParts();
  std::vector<Part> LeaderParts();
  JobEngineOptions EngineOptions();
  absl::Status Lead();
  absl::Status ServeWebUi();
  absl::Status BearLabel();
  absl::Status DropLabel();
  absl::Status Label(const std::string& pod, bool leader);
  absl::Status Ready() const;
  std::string WhereJobsAre() const;
  void RecordEvent(const controller::Request& job, const training_job::JobEvent& event);

  controller::ApiClient* const client_;
  metrics::OperatorMetrics* const metrics_;
  const sigset_t signals_;
  const ClusterOperatorOptions options_;
  const std::string identity_;
  RealClock clock_;
  std::atomic<bool> ending_ = false;
  std::atomic<bool> leads_ = false;  // it is the leader, so its engine should run
  std::atomic<bool> runs_ = false;   // its engine runs
  controller::LeaderElector elector_;
  std::unique_ptr<controller::EventRecorder> events_;
  JobEngine engine_;
  std::unique_ptr<web::WebUi> web_ui_;  // null if it is not served
  std::unique_ptr<HttpServer> web_server_;
  std::unique_ptr<health::HealthServer> health_;
};

}  // namespace grapevine::assembly
