#include "api/training_job.h"

#include <algorithm>

#include "api/decimal.h"
#include "api/labels.h"
#include "api/object_fields.h"
#include "api/validation.h"

namespace grapevine::api {
namespace {

using nlohmann::json;

json ToJson(const Dataset& dataset) {
  json result = {{"name", ToString(dataset.name)}};
  if (!dataset.path.empty()) result["path"] = dataset.path;
  if (dataset.name == DatasetName::kSynthetic) {
    result["shape"] = dataset.shape;
    result["classes"] = dataset.classes;
    result["samples"] = dataset.samples;
  }
  return result;
}

json ToJson(const LearningRateSchedule& schedule) {
  json milestones = json::array();
  for (double milestone : schedule.milestones) milestones.push_back(FormatDecimal(milestone));
  return {{"warmupEpochs", FormatDecimal(schedule.warmup_epochs)},
          {"milestones", std::move(milestones)},
          {"factor", FormatDecimal(schedule.factor)}};
}

json ToJson(const Training& training) {
  json result = {{"model", ToString(training.model)},
                 {"dataset", ToJson(training.dataset)},
                 {"epochs", training.epochs},
                 {"batchSize", training.batch_size},
                 {"learningRate", FormatDecimal(training.learning_rate)},
                 {"learningRateScaling", ToString(training.learning_rate_scaling)},
                 {"learningRateSchedule", ToJson(training.learning_rate_schedule)},
                 {"momentum", FormatDecimal(training.momentum)},
                 {"nesterov", training.nesterov},
                 {"weightDecay", FormatDecimal(training.weight_decay)},
                 {"device", ToString(training.device)},
                 {"precision", ToString(training.precision)},
                 {"seed", training.seed}};
  if (training.max_gradient_norm) {
    result["maxGradientNorm"] = FormatDecimal(*training.max_gradient_norm);
  } else if (!training.relative_gradient_limit) {
    result["maxGradientNorm"] = "None";
  }  // Auto is left out: stored runs have a hash of this text
  return result;
}

json WithTemplateFrom(json workers, const std::string& name) {
  if (!name.empty()) workers["templateFrom"]["name"] = name;
  return workers;
}

json ToJson(const Workers& workers) {
  return WithTemplateFrom({{"replicas", workers.replicas},
                           {"minReplicas", workers.min_replicas},
                           {"maxReplicas", workers.max_replicas},
                           {"removeFirst", workers.remove_first},
                           {"template", workers.pod_template}},
                          workers.template_from);
}

json ToJson(const FailurePolicy& policy) {
  json result = {{"maxRestarts", policy.max_restarts},
                 {"rejectLargeUpdates", policy.reject_large_updates}};
  if (policy.stall_seconds) result["stallSeconds"] = *policy.stall_seconds;
  return result;
}

json ToJson(const Condition& condition) {
  return {{"type", condition.type},
          {"status", condition.status},
          {"reason", condition.reason},
          {"message", condition.message},
          {"observedGeneration", condition.observed_generation},
          {"lastTransitionTime", condition.last_transition_time}};
}

template <typename T>
void Take(const json& object, const char* key, T& value) {
  const json& found = Child(object, key);
  if constexpr (std::is_same_v<T, std::string>) {
    if (found.is_string()) value = found.get<std::string>();
  } else if constexpr (std::is_same_v<T, double>) {
    if (found.is_string()) value = ParseDecimal(found.get<std::string>()).value_or(value);
  } else if constexpr (std::is_same_v<T, std::optional<double>>) {
    if (found.is_string()) value = ParseDecimal(found.get<std::string>());
  } else {
    if (found.is_number_integer()) value = found.get<T>();
  }
}

Condition ConditionFromJson(const json& object) {
  Condition result;
  Take(object, "type", result.type);
  Take(object, "status", result.status);
  Take(object, "reason", result.reason);
  Take(object, "message", result.message);
  Take(object, "observedGeneration", result.observed_generation);
  Take(object, "lastTransitionTime", result.last_transition_time);
  return result;
}

}  // namespace

const char* ToString(Algorithm value) {
  switch (value) {
    case Algorithm::kAdPsgd:
      return "ADPSGD";
    case Algorithm::kDPsgd:
      return "DPSGD";
    case Algorithm::kApSgd:
      return "APSGD";
    case Algorithm::kAllReduce:
      return "AllReduce";
  }
  return "";
}

const char* ToString(Model value) {
  switch (value) {
    case Model::kMlp:
      return "mlp";
    case Model::kLeNet5:
      return "lenet5";
    case Model::kResNet20:
      return "resnet20";
    case Model::kResNet56:
      return "resnet56";
    case Model::kVgg16:
      return "vgg16";
    case Model::kResNet18:
      return "resnet18";
    case Model::kResNet50:
      return "resnet50";
  }
  return "";
}

const char* ToString(DatasetName value) {
  switch (value) {
    case DatasetName::kDigits:
      return "digits";
    case DatasetName::kMnist:
      return "mnist";
    case DatasetName::kCifar10:
      return "cifar10";
    case DatasetName::kImageNet:
      return "imagenet";
    case DatasetName::kSynthetic:
      return "synthetic";
  }
  return "";
}

const char* ToString(Device value) {
  switch (value) {
    case Device::kAuto:
      return "Auto";
    case Device::kCpu:
      return "CPU";
    case Device::kGpu:
      return "GPU";
  }
  return "";
}

const char* ToString(Precision value) {
  switch (value) {
    case Precision::kFloat32:
      return "Float32";
    case Precision::kTensorFloat32:
      return "TensorFloat32";
    case Precision::kBFloat16:
      return "BFloat16";
    case Precision::kFloat16:
      return "Float16";
  }
  return "";
}

const char* ToString(LearningRateScaling value) {
  switch (value) {
    case LearningRateScaling::kLinear:
      return "Linear";
    case LearningRateScaling::kSqrt:
      return "Sqrt";
    case LearningRateScaling::kNone:
      return "None";
  }
  return "";
}

const char* ToString(Encoding value) {
  switch (value) {
    case Encoding::kFloat32:
      return "Float32";
    case Encoding::kBFloat16:
      return "BFloat16";
    case Encoding::kInt8:
      return "Int8";
    case Encoding::kDelta4:
      return "Delta4";
    case Encoding::kDelta3:
      return "Delta3";
  }
  return "";
}

const char* ToString(Transport value) {
  switch (value) {
    case Transport::kAuto:
      return "Auto";
    case Transport::kGrpc:
      return "GRPC";
    case Transport::kNccl:
      return "NCCL";
  }
  return "";
}

const char* ToString(Encryption value) {
  switch (value) {
    case Encryption::kMutualTls:
      return "MutualTLS";
    case Encryption::kNone:
      return "None";
  }
  return "";
}

const char* ToString(GraphPolicy value) {
  switch (value) {
    case GraphPolicy::kAuto:
      return "Auto";
    case GraphPolicy::kComplete:
      return "Complete";
    case GraphPolicy::kRandomRegular:
      return "RandomRegular";
    case GraphPolicy::kRing:
      return "Ring";
    case GraphPolicy::kExponential:
      return "Exponential";
  }
  return "";
}

SampleShape ShapeOf(const Dataset& dataset) {
  switch (dataset.name) {
    case DatasetName::kDigits:
      return {1, 8, 8};
    case DatasetName::kMnist:
      return {1, 28, 28};
    case DatasetName::kCifar10:
      return {3, 32, 32};
    case DatasetName::kImageNet:
      return {3, 224, 224};
    case DatasetName::kSynthetic:
      break;
  }
  return dataset.shape;
}

int32_t ClassesOf(const Dataset& dataset) {
  if (dataset.name == DatasetName::kSynthetic) return dataset.classes;
  return dataset.name == DatasetName::kImageNet ? 0 : 10;
}

std::optional<SampleShape> ShapeNeededBy(Model model) {
  switch (model) {
    case Model::kLeNet5:
      return SampleShape{1, 28, 28};
    case Model::kResNet20:
    case Model::kResNet56:
    case Model::kVgg16:
      return SampleShape{3, 32, 32};
    case Model::kResNet18:
    case Model::kResNet50:
      return SampleShape{3, 224, 224};
    case Model::kMlp:
      break;
  }
  return std::nullopt;
}

int32_t WorldSizeOf(const TrainingJob& job) {
  if (!job.spec.scripted) return 1;
  if (job.status.world_size > 0) return job.status.world_size;
  if (IsTrue(job.status.conditions, kInitialized)) return 1;  // by a release before 0.6
  return job.spec.script.world_size.value_or(
      std::clamp<int32_t>(AllReplicas(job.spec), 1, kMaxReplicas));
}

json ToJson(const TrainingJobSpec& spec) {
  json result = {
      {"algorithm", ToString(spec.algorithm)},
      {"exchange",
       {{"transport", ToString(spec.exchange.transport)},
        {"encryption", ToString(spec.exchange.encryption)}}},
      {"graph", {{"policy", ToString(spec.graph.policy)}, {"degree", spec.graph.degree}}},
      {"workers", ToJson(spec.workers)},
      {"checkpoint",
       {{"everySeconds", spec.checkpoint.every_seconds}, {"keep", spec.checkpoint.keep}}},
      {"failurePolicy", ToJson(spec.failure_policy)},
      {"suspend", spec.suspend}};
  if (spec.exchange.encoding) result["exchange"]["encoding"] = ToString(*spec.exchange.encoding);
  if (spec.exchange.per_step) result["exchange"]["perStep"] = *spec.exchange.per_step;
  if (spec.exchange.every_steps) result["exchange"]["everySteps"] = *spec.exchange.every_steps;
  if (!spec.scripted) result["training"] = ToJson(spec.training);
  if (const auto& scaling = spec.script.learning_rate_scaling) {
    result["script"]["learningRateScaling"] = ToString(*scaling);
  }
  const ScriptSpec& script = spec.script;
  if (script.learning_rate_ramp) result["script"]["learningRateRamp"] = *script.learning_rate_ramp;
  if (script.exchange_frozen) result["script"]["exchangeFrozen"] = *script.exchange_frozen;
  if (!script.local_buffers.empty()) result["script"]["localBuffers"] = script.local_buffers;
  if (!script.averaged_buffers.empty()) {
    result["script"]["averagedBuffers"] = script.averaged_buffers;
  }
  if (script.world_size) result["script"]["worldSize"] = *script.world_size;
  if (script.even_shares) result["script"]["evenShares"] = *script.even_shares;
  if (script.own_shards) result["script"]["ownShards"] = *script.own_shards;
  if (script.wait_for_turns) result["script"]["waitForTurns"] = *script.wait_for_turns;
  if (script.gather_within_worker) {
    result["script"]["gatherWithinWorker"] = *script.gather_within_worker;
  }
  for (const WorkerGroup& group : spec.worker_groups) {
    result["workerGroups"].push_back(WithTemplateFrom(
        {{"name", group.name}, {"replicas", group.replicas}, {"template", group.pod_template}},
        group.template_from));
  }
  if (!spec.checkpoint.path.empty()) result["checkpoint"]["path"] = spec.checkpoint.path;
  if (spec.checkpoint.self_contained) result["checkpoint"]["selfContained"] = true;
  if (spec.active_deadline_seconds) {
    result["activeDeadlineSeconds"] = *spec.active_deadline_seconds;
  }
  if (spec.ttl_seconds_after_finished) {
    result["ttlSecondsAfterFinished"] = *spec.ttl_seconds_after_finished;
  }
  if (!spec.managed_by.empty()) result["managedBy"] = spec.managed_by;
  return result;
}

json ToJson(const UnhealthyWorker& worker) {
  return {{"member", worker.member}, {"pod", worker.pod},         {"node", worker.node},
          {"reason", worker.reason}, {"message", worker.message}, {"state", worker.state}};
}

json ToJson(const TrainingJobStatus& status) {
  const WorkersStatus& workers = status.workers;
  const ProgressStatus& progress = status.progress;
  json result = {{"observedGeneration", status.observed_generation},
                 {"conditions", json::array()},
                 {"workers",
                  {{"desired", workers.desired},
                   {"active", workers.active},
                   {"members", workers.members},
                   {"disrupted", workers.disrupted},
                   {"restarts", workers.restarts},
                   {"selector", workers.selector}}},
                 {"progress",
                  {{"samples", progress.samples},
                   {"dataEpoch", progress.data_epoch},
                   {"percent", progress.percent},
                   {"samplesPerSecond", FormatDecimal(progress.samples_per_second)},
                   {"remainingSeconds", progress.remaining_seconds}}},
                 {"graph",
                  {{"epoch", status.graph.epoch},
                   {"members", status.graph.members},
                   {"edges", status.graph.edges},
                   {"spectralGap", FormatDecimal(status.graph.spectral_gap)}}}};
  for (const Condition& condition : status.conditions) {
    result["conditions"].push_back(ToJson(condition));
  }
  for (const WorkerGroupStatus& group : status.worker_groups) {
    result["workerGroups"].push_back(
        {{"name", group.name}, {"desired", group.desired}, {"active", group.active}});
  }
  for (const UnhealthyWorker& worker : status.unhealthy_workers) {
    result["unhealthyWorkers"].push_back(ToJson(worker));
  }
  if (status.exchange) {
    json& exchange = result["exchange"] = {{"encoding", status.exchange->encoding},
                                           {"everySteps", status.exchange->every_steps}};
    const double speed = status.exchange->megabits_per_second;
    if (speed > 0) exchange["megabitsPerSecond"] = FormatDecimal(speed);
  }
  if (!status.start_time.empty()) result["startTime"] = status.start_time;
  if (!status.completion_time.empty()) result["completionTime"] = status.completion_time;
  if (!status.checkpoint_path.empty()) result["checkpointPath"] = status.checkpoint_path;
  if (status.world_size > 0) result["worldSize"] = status.world_size;
  if (status.bytes_sent > 0) result["bytesSent"] = status.bytes_sent;
  if (status.result) {
    json& outcome = result["result"] = {{"checkpoint", status.result->checkpoint}};
    if (status.result->samples > 0) outcome["samples"] = status.result->samples;
    if (!status.result->pod.empty()) outcome["pod"] = status.result->pod;
    for (const auto& [name, value] : status.result->metrics) {
      outcome["metrics"][name] = FormatDecimal(value);
    }
    if (status.result->loss) outcome["loss"] = FormatDecimal(*status.result->loss);
    if (status.result->accuracy) outcome["accuracy"] = FormatDecimal(*status.result->accuracy);
  }
  return result;
}

json ToJson(const TrainingJob& job) {
  return {{"apiVersion", kApiVersion},
          {"kind", kTrainingJobKind},
          {"metadata", ToJson(job.metadata)},
          {"spec", ToJson(job.spec)},
          {"status", ToJson(job.status)}};
}

TrainingJobStatus StatusFromJson(const json& status) {
  TrainingJobStatus result;
  Take(status, "observedGeneration", result.observed_generation);
  Take(status, "startTime", result.start_time);
  Take(status, "completionTime", result.completion_time);
  Take(status, "checkpointPath", result.checkpoint_path);
  Take(status, "worldSize", result.world_size);
  Take(status, "bytesSent", result.bytes_sent);
  const json& conditions = Child(status, "conditions");
  if (conditions.is_array()) {
    for (const json& each : conditions) result.conditions.push_back(ConditionFromJson(each));
  }
  const json& workers = Child(status, "workers");
  Take(workers, "desired", result.workers.desired);
  Take(workers, "active", result.workers.active);
  Take(workers, "members", result.workers.members);
  Take(workers, "disrupted", result.workers.disrupted);
  Take(workers, "restarts", result.workers.restarts);
  Take(workers, "selector", result.workers.selector);
  for (const json& each : Child(status, "workerGroups")) {
    WorkerGroupStatus& group = result.worker_groups.emplace_back();
    Take(each, "name", group.name);
    Take(each, "desired", group.desired);
    Take(each, "active", group.active);
  }
  for (const json& each : Child(status, "unhealthyWorkers")) {
    UnhealthyWorker& worker = result.unhealthy_workers.emplace_back();
    Take(each, "member", worker.member);
    Take(each, "pod", worker.pod);
    Take(each, "node", worker.node);
    Take(each, "reason", worker.reason);
    Take(each, "message", worker.message);
    Take(each, "state", worker.state);
  }
  const json& progress = Child(status, "progress");
  Take(progress, "samples", result.progress.samples);
  Take(progress, "dataEpoch", result.progress.data_epoch);
  Take(progress, "percent", result.progress.percent);
  Take(progress, "samplesPerSecond", result.progress.samples_per_second);
  Take(progress, "remainingSeconds", result.progress.remaining_seconds);
  if (const json& exchange = Child(status, "exchange"); exchange.is_object()) {
    result.exchange.emplace();
    Take(exchange, "encoding", result.exchange->encoding);
    Take(exchange, "everySteps", result.exchange->every_steps);
    Take(exchange, "megabitsPerSecond", result.exchange->megabits_per_second);
  }
  const json& graph = Child(status, "graph");
  Take(graph, "epoch", result.graph.epoch);
  Take(graph, "members", result.graph.members);
  Take(graph, "edges", result.graph.edges);
  Take(graph, "spectralGap", result.graph.spectral_gap);
  const json& outcome = Child(status, "result");
  if (outcome.is_object()) {
    result.result.emplace();
    Take(outcome, "loss", result.result->loss);
    Take(outcome, "accuracy", result.result->accuracy);
    Take(outcome, "samples", result.result->samples);
    Take(outcome, "checkpoint", result.result->checkpoint);
    Take(outcome, "pod", result.result->pod);
    for (const auto& [name, value] : Child(outcome, "metrics").items()) {
      const auto metric = value.is_string() ? ParseDecimal(value.get<std::string>()) : std::nullopt;
      if (metric) result.result->metrics[name] = *metric;
    }
  }
  return result;
}

}  // namespace grapevine::api
