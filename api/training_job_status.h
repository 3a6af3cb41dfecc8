#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "api/exchange_spec.h"
#include "api/object_meta.h"
#include "api/worker_group.h"
#include "api/worker_health.h"

namespace grapevine::api {

// The status of a TrainingJob. training_job.h has the types of its conditions.

// `desired`, `active` and `selector` leave out spec.workerGroups: an autoscaler reads them.
struct WorkersStatus {
  int32_t desired = 0;
  int32_t active = 0;  // pods neither finished nor being deleted
  int32_t members = 0;
  int32_t disrupted = 0;  // pods lost to disruptions so far
  int32_t restarts = 0;   // pods that failed and were replaced so far
  std::string selector;   // for the scale subresource

  bool operator==(const WorkersStatus&) const = default;
};

struct ProgressStatus {
  int64_t samples = 0;
  int64_t data_epoch = 0;
  int32_t percent = 0;
  double samples_per_second = 0;
  int64_t remaining_seconds = 0;

  bool operator==(const ProgressStatus&) const = default;
};

struct GraphStatus {
  uint64_t epoch = 0;
  int32_t members = 0;
  int32_t edges = 0;
  double spectral_gap = 0;

  bool operator==(const GraphStatus&) const = default;
};

struct ResultStatus {
  std::optional<double> loss;      // nullopt: not a finite number
  std::optional<double> accuracy;  // a fraction
  int64_t samples = 0;             // test samples that both were measured on; 0: unknown
  std::string checkpoint;          // path of the final one; empty for none
  // Only for a script. The result counts once this pod has ended with exit status 0.
  std::string pod;
  std::map<std::string, double> metrics;  // any others, by name

  bool operator==(const ResultStatus&) const = default;
};

inline constexpr int64_t kMostBytesSent = (int64_t{1} << 53) - 1;  // the schema's maximum

struct TrainingJobStatus {
  int64_t observed_generation = 0;
  std::string start_time;  // RFC 3339; empty until then
  std::string completion_time;
  std::string checkpoint_path;  // chosen by the operator, since the spec has none
  int32_t world_size = 0;       // of a script's job that has had pods; otherwise 0
  std::vector<Condition> conditions;
  WorkersStatus workers;
  std::vector<WorkerGroupStatus> worker_groups;
  std::vector<UnhealthyWorker> unhealthy_workers;  // oldest first
  ProgressStatus progress;
  std::optional<ExchangeStatus> exchange;
  int64_t bytes_sent = 0;  // by all workers so far, to each other through sockets
  GraphStatus graph;
  std::optional<ResultStatus> result;

  bool operator==(const TrainingJobStatus&) const = default;
};

}  // namespace grapevine::api
