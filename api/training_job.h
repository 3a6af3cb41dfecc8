#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "api/exchange_spec.h"
#include "api/object_meta.h"
#include "api/training_job_status.h"
#include "api/worker_group.h"
#include "api/worker_health.h"
#include "nlohmann/json.hpp"

namespace grapevine::api {

// The TrainingJob resource. The initial values below are the defaults, which the schema in crds/
// repeats. To read what a user wrote, use ParseTrainingJob (validation.h), which checks it.

enum class Algorithm { kAdPsgd, kDPsgd, kApSgd, kAllReduce };
enum class Model { kMlp, kLeNet5, kResNet20, kResNet56, kVgg16, kResNet18, kResNet50 };
enum class DatasetName { kDigits, kMnist, kCifar10, kImageNet, kSynthetic };
enum class Device { kAuto, kCpu, kGpu };
enum class Precision { kFloat32, kTensorFloat32, kBFloat16, kFloat16 };
enum class LearningRateScaling { kLinear, kSqrt, kNone };
enum class GraphPolicy { kAuto, kComplete, kRandomRegular, kRing, kExponential };

// As in the resource: "ADPSGD", "lenet5", "Float32".
const char* ToString(Algorithm value);
const char* ToString(Model value);
const char* ToString(DatasetName value);
const char* ToString(Device value);
const char* ToString(Precision value);
const char* ToString(LearningRateScaling value);
const char* ToString(Encoding value);
const char* ToString(Transport value);
const char* ToString(Encryption value);
const char* ToString(GraphPolicy value);

// Channels, height, width of one sample.
using SampleShape = std::array<int32_t, 3>;

struct Dataset {
  DatasetName name = DatasetName::kDigits;
  std::string path;  // folder with the files; empty for digits and synthetic

  // Only for `synthetic`.
  SampleShape shape = {1, 8, 8};
  int32_t classes = 10;
  int32_t samples = 10'000;  // in the training set

  bool operator==(const Dataset&) const = default;
};

// The shape of one sample.
SampleShape ShapeOf(const Dataset& dataset);
int32_t ClassesOf(const Dataset& dataset);  // 0: only known from the files
// The sample shape that a model requires; nullopt if it takes any.
std::optional<SampleShape> ShapeNeededBy(Model model);

// Positions are epochs and may have a fraction. The rate rises linearly over the first
// `warmup_epochs` and is multiplied by `factor` at each milestone.
struct LearningRateSchedule {
  double warmup_epochs = 0;
  std::vector<double> milestones;  // ascending
  double factor = 0.1;

  bool operator==(const LearningRateSchedule&) const = default;
};

struct Training {
  Model model = Model::kMlp;
  Dataset dataset;
  int32_t epochs = 1;            // passes over the data, by all members together
  int32_t batch_size = 32;       // of one member
  double learning_rate = 0.025;  // for the batch of one member
  // How the learning rate grows with the number of members.
  LearningRateScaling learning_rate_scaling = LearningRateScaling::kLinear;
  LearningRateSchedule learning_rate_schedule;
  double momentum = 0.9;
  bool nesterov = true;
  double weight_decay = 0.0001;
  std::optional<double> max_gradient_norm;  // a gradient with a larger norm is scaled down to it
  bool relative_gradient_limit = true;      // instead, relative to the member's own recent norms
  Device device = Device::kAuto;            // Auto: a GPU if the worker sees one
  Precision precision = Precision::kFloat32;
  int64_t seed = 1;

  bool operator==(const Training&) const = default;
};

struct GraphSpec {
  GraphPolicy policy = GraphPolicy::kAuto;
  int32_t degree = 8;  // of RandomRegular

  bool operator==(const GraphSpec&) const = default;
};

struct Workers {
  int32_t replicas = 1;
  int32_t min_replicas = 1;                                // below it the job waits, Degraded
  int32_t max_replicas = 1;                                // if left out: replicas
  std::vector<std::string> remove_first;                   // pod names to prefer when scaling in
  nlohmann::json pod_template = nlohmann::json::object();  // an ordinary pod template
  std::string template_from;  // the PodTemplate that it is merged into; empty: none

  bool operator==(const Workers&) const = default;
};

struct CheckpointSpec {
  std::string path;  // empty: no checkpoints
  int32_t every_seconds = 300;
  int32_t keep = 3;
  bool self_contained = false;  // each has a script's frozen tensors itself

  bool operator==(const CheckpointSpec&) const = default;
};

// Settings for a training script. Some override the options that it passes to `grapevine.join`.
struct ScriptSpec {
  std::optional<int32_t> world_size;  // see WorldSizeOf
  std::optional<bool> even_shares;
  std::optional<LearningRateScaling> learning_rate_scaling;
  std::optional<bool> learning_rate_ramp;
  std::optional<bool> exchange_frozen;
  std::vector<std::string> local_buffers;     // patterns of names, besides the script's own
  std::vector<std::string> averaged_buffers;  // patterns of names
  std::optional<bool> own_shards;
  std::optional<bool> wait_for_turns;
  std::optional<bool> gather_within_worker;

  bool operator==(const ScriptSpec&) const = default;
};

struct TrainingJobSpec {
  Algorithm algorithm = Algorithm::kAdPsgd;
  // The resource has no `training`: the template's command is a script that trains its own model,
  // and `training` below is not used.
  bool scripted = false;
  Training training;
  ScriptSpec script;
  ExchangeSpec exchange;
  GraphSpec graph;
  Workers workers;
  std::vector<WorkerGroup> worker_groups;  // more workers, with other templates
  BaseTemplates base_templates;  // not in the resource: the operator reads them for GroupsOf
  bool resumes = false;          // not in the resource: a checkpoint is known to exist
  bool path_is_chosen = false;   // the same: checkpoint.path is the operator's choice
  std::string run_name;          // the same: of `grapevine run`
  std::string first_weights;     // the same: a checkpoint of another job, in place of the seed
  CheckpointSpec checkpoint;
  FailurePolicy failure_policy;
  bool suspend = false;
  std::optional<int64_t> active_deadline_seconds;
  std::optional<int64_t> ttl_seconds_after_finished;
  std::string managed_by;  // empty: this operator

  bool operator==(const TrainingJobSpec&) const = default;
};

// Types of the job's conditions. All are present from the first write on, in this order, since
// `kubectl get` shows the first one that is true.
inline constexpr char kFailed[] = "Failed";        // final
inline constexpr char kSucceeded[] = "Succeeded";  // final
inline constexpr char kSuspended[] = "Suspended";
inline constexpr char kDegraded[] = "Degraded";
inline constexpr char kRunning[] = "Running";
inline constexpr char kWaiting[] = "Waiting";          // has not begun: its pods do not start
inline constexpr char kInitialized[] = "Initialized";  // has had pods; never false again
// The last checkpoint could not be written; training goes on.
inline constexpr char kCheckpointFailing[] = "CheckpointFailing";
inline constexpr char kWorkerWarning[] = "WorkerWarning";  // absent until there is a warning

// Reason of Running, Succeeded and an event: the loss is no better than that of guessing.
inline constexpr char kNotLearning[] = "NotLearning";
// Reason of Succeeded and Suspended: no checkpoint has the latest training.
inline constexpr char kNotSaved[] = "NotSaved";

struct TrainingJob {
  ObjectMeta metadata;
  TrainingJobSpec spec;
  TrainingJobStatus status;

  bool operator==(const TrainingJob&) const = default;
};

// The number of workers for which a script's lengths and steps count, as they do for the processes
// of DDP. It is fixed once the job has had pods. 1 for a built-in model.
int32_t WorldSizeOf(const TrainingJob& job);

// Every field is written, defaults too. Numbers with a fraction become decimal strings, which read
// back as the same number.
nlohmann::json ToJson(const TrainingJobSpec& spec);
nlohmann::json ToJson(const UnhealthyWorker& worker);
nlohmann::json ToJson(const TrainingJobStatus& status);
nlohmann::json ToJson(const TrainingJob& job);

// The operator wrote the status, not a user: a field of the wrong type keeps its default.
TrainingJobStatus StatusFromJson(const nlohmann::json& status);

}  // namespace grapevine::api
