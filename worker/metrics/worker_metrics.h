#pragma once

#include <functional>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "base/metrics_exposer.h"
#include "worker/builtin/train/compute.h"
#include "worker/gossip/gossip_counts.h"
#include "worker/train/evaluation_result.h"
#include "worker/train/trainer.h"
#include "worker/transport/transport.h"

namespace grapevine::worker::metrics {

// All that the metrics show, as of one scrape.
struct WorkerCounts {
  train::TrainerCounts trainer;
  gossip::GossipCounts gossip;
  transport::Traffic traffic;
  train::Evaluation evaluation;  // this worker's last one; without samples before the first
  train::DeviceMemory device;
};

// Serves the metrics at http://<address>/metrics. Nothing is recorded here: a scrape reads the
// counts that the parts keep anyway, so every series is there from the start and a step pays
// nothing for them. A gauge whose value is not known yet is NaN.
//
// Thread-safe.
class WorkerMetrics {
 public:
  // `address` is host:port; port 0 picks one. `read` is called on the server's threads until this
  // is destroyed. Unavailable when the port is taken.
  static absl::StatusOr<std::unique_ptr<WorkerMetrics>> Serve(const std::string& address,
                                                              std::function<WorkerCounts()> read);

  int port() const;

 private:
  explicit WorkerMetrics(std::unique_ptr<MetricsExposer> exposer);

  std::unique_ptr<MetricsExposer> exposer_;
};

}  // namespace grapevine::worker::metrics
