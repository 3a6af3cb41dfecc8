#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "api/training_job.h"
#include "base/metrics_exposer.h"
#include "operator/controller/probe.h"
#include "operator/coordinator/job_stats.h"

namespace grapevine::metrics {

// One job at the moment of a scrape.
struct JobSample {
  std::string name_space;
  std::string name;
  api::Algorithm algorithm = api::Algorithm::kAdPsgd;
  int desired_workers = 0;
  int min_workers = 0;
  double guessing_loss = 0;  // a model with this loss or more is only guessing
  api::TrainingJobStatus status;
  coordinator::JobStats stats;
};

struct OperatorMetricsOptions {
  std::string controller = "trainingjob";
  int threads = 1;                               // of the controller
  const Clock* clock = nullptr;                  // nullptr: the machine's; outlives the metrics
  std::function<std::vector<JobSample>()> jobs;  // called on a thread of the server
};

// The operator's metrics: the controller's under the names that stock dashboards know, and the
// jobs' (labels namespace and name), which are read at each scrape and so disappear with their job.
// A gauge is NaN while its value is not known. Thread-safe; Serve, port and StopServing belong to
// one thread.
class OperatorMetrics final : public controller::Probe, public controller::RequestProbe {
 public:
  explicit OperatorMetrics(const OperatorMetricsOptions& options);
  ~OperatorMetrics() override;

  // Serves http://<address>/metrics until StopServing. `address` is host:port; port 0 picks a free
  // one. Unavailable if the port is taken, InvalidArgument if there is no colon. `others` answers
  // for all other paths; may be empty.
  absl::Status Serve(const std::string& address, HttpServer::Answer others = {});
  void StopServing();

  // A worker could not prove which pod it is.
  void OnWorkerRefused();

  // leader_election_master_status; 0 from the start.
  void SetLeading(bool leading);

  int port() const;  // REQUIRES: Serve has succeeded

  void OnAdded(size_t waiting) override;
  void OnReconcileStarted(const controller::Request& request, Duration waited,
                          size_t waiting) override;
  void OnReconciled(const controller::Request& request, Outcome outcome, Duration took) override;
  void OnRequest(std::string_view method, std::string_view host, int http_status,
                 Duration took) override;

 private:
  struct Series;

  const std::unique_ptr<Series> series_;
  std::unique_ptr<MetricsExposer> exposer_;
};

}  // namespace grapevine::metrics
