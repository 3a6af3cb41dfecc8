#include "api/validation.h"

#include <algorithm>
#include <cctype>
#include <limits>
#include <utility>

#include "api/decimal.h"
#include "api/field_path.h"
#include "api/field_reader.h"
#include "api/labels.h"
#include "api/object_fields.h"
#include "api/yaml.h"
#include "base/json_dump.h"
#include "fmt/format.h"

namespace grapevine::api {
namespace {

using nlohmann::json;

constexpr std::initializer_list<LearningRateScaling> kScalings = {
    LearningRateScaling::kLinear, LearningRateScaling::kSqrt, LearningRateScaling::kNone};
using Violations = std::vector<Violation>;

constexpr size_t kMaxJobName = 50;  // so that pod names are valid host names
constexpr size_t kMaxLabel = 63;
constexpr size_t kMaxSubdomain = 253;
constexpr size_t kMaxPath = 4096;
constexpr size_t kMaxTemplateBytes = 64 << 10;
constexpr size_t kMaxMilestones = 16;
constexpr size_t kMaxRemoveFirst = 1000;
constexpr size_t kMaxGroups = 16;
constexpr int64_t kMaxEpochs = 100'000;
constexpr int64_t kMaxSeed = (int64_t{1} << 53) - 1;  // some JSON parsers round larger ones
constexpr int64_t kMaxSeconds = std::numeric_limits<int32_t>::max();

// RFC 1123: lower-case letters, digits and dashes, with no dash at an end.
bool IsDnsLabel(std::string_view text, size_t max_length) {
  const auto alphanumeric = [](char c) { return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9'); };
  return !text.empty() && text.size() <= max_length && alphanumeric(text.front()) &&
         alphanumeric(text.back()) &&
         std::all_of(text.begin(), text.end(), [&](char c) { return alphanumeric(c) || c == '-'; });
}

bool IsDnsSubdomain(std::string_view text) {
  if (text.size() > kMaxSubdomain) return false;
  while (true) {
    const size_t dot = text.find('.');
    if (!IsDnsLabel(text.substr(0, dot), kMaxSubdomain)) return false;
    if (dot == std::string_view::npos) return true;
    text.remove_prefix(dot + 1);
  }
}

std::string Describe(const SampleShape& shape) {
  return fmt::format("{}x{}x{}", shape[0], shape[1], shape[2]);
}

void ReadStringMap(FieldReader reader, const json& map) {
  if (!map.is_object()) return;
  for (const auto& [key, value] : map.items()) {
    if (!value.is_string()) reader.Report(key.c_str(), "a string");
  }
}

void ReadMetadata(FieldReader metadata) {
  const std::string allowed = fmt::format(
      "at most {} lowercase letters, digits or '-', with no '-' at the start or end", kMaxJobName);
  if (metadata.Require("name", allowed)) {
    const json& raw = metadata.Raw("name");
    if (!raw.is_string() || !IsDnsLabel(raw.get_ref<const std::string&>(), kMaxJobName)) {
      metadata.Report("name", allowed);
    }
  }
  if (const json& raw = metadata.Raw("namespace"); !raw.is_null()) {
    if (!raw.is_string() || !IsDnsLabel(raw.get_ref<const std::string&>(), kMaxLabel)) {
      metadata.Report("namespace", fmt::format("a DNS label of at most {} characters", kMaxLabel));
    }
  }
  for (const char* server_own :
       {"uid", "resourceVersion", "generation", "generateName", "creationTimestamp",
        "deletionTimestamp", "deletionGracePeriodSeconds", "ownerReferences", "finalizers",
        "managedFields", "selfLink"}) {
    metadata.Raw(server_own);
  }
  for (const char* map : {"labels", "annotations"}) {
    ReadStringMap(metadata.Child(map), metadata.Raw(map));
  }
  metadata.Finish();
}

bool ReadShape(FieldReader& reader, SampleShape& shape) {
  const json& raw = reader.Raw("shape");
  if (raw.is_null()) return false;
  const auto in_range = [](const json& each) {
    return each.is_number_integer() && each >= 1 && each <= 1024;
  };
  if (!raw.is_array() || raw.size() != 3 || !std::all_of(raw.begin(), raw.end(), in_range)) {
    reader.Report("shape", "three integers from 1 to 1024", "channels, height, width");
    return false;
  }
  shape = raw.get<SampleShape>();
  return true;
}

bool ReadDataset(FieldReader reader, Dataset& dataset) {
  bool right = reader.Require("name", "one of digits, mnist, cifar10, imagenet, synthetic") &&
               reader.Enum("name", dataset.name,
                           {DatasetName::kDigits, DatasetName::kMnist, DatasetName::kCifar10,
                            DatasetName::kImageNet, DatasetName::kSynthetic});
  reader.String("path", dataset.path, kMaxPath);
  const bool shape_right = ReadShape(reader, dataset.shape) || !reader.Has("shape");
  reader.Integer("classes", dataset.classes, 2, 100'000);
  reader.Integer("samples", dataset.samples, 2, 1'000'000'000);
  if (right) {
    const bool in_files =
        dataset.name != DatasetName::kDigits && dataset.name != DatasetName::kSynthetic;
    if (in_files && (!reader.Has("path") || reader.Raw("path") == "")) {
      reader.Report("path", fmt::format("the directory with the {} files", ToString(dataset.name)));
    }
    if (!in_files && reader.Has("path")) {
      reader.Report("path", "unset",
                    fmt::format("the {} dataset has no files", ToString(dataset.name)));
    }
    for (const char* option : {"shape", "classes", "samples"}) {
      if (dataset.name != DatasetName::kSynthetic && reader.Has(option)) {
        reader.Report(option, "unset", "it applies only to the synthetic dataset");
      }
    }
  }
  reader.Finish();
  return right && shape_right;
}

void ReadSchedule(FieldReader reader, bool epochs_right, int32_t epochs,
                  LearningRateSchedule& schedule, Violations* violations) {
  constexpr DecimalBounds kPosition{.min = 0, .max = double{kMaxEpochs}};
  if (reader.Decimal("warmupEpochs", schedule.warmup_epochs, kPosition) && epochs_right &&
      schedule.warmup_epochs > epochs) {
    reader.Report("warmupEpochs", fmt::format("at most spec.training.epochs ({})", epochs));
  }
  const auto read_one = [&](const json& value, const std::string& path) {
    double milestone = 0;
    if (!ReadDecimal(value, path, kPosition, milestone, violations)) return;
    if (!schedule.milestones.empty() && milestone <= schedule.milestones.back()) {
      violations->push_back(
          {path, Found(value),
           fmt::format("greater than the previous milestone ({})", schedule.milestones.back())});
      return;
    }
    schedule.milestones.push_back(milestone);
  };
  reader.List("milestones", kMaxMilestones, read_one);
  reader.Decimal("factor", schedule.factor, {.min = 0, .max = 1, .above_min = true});
  reader.Finish();
}

void ReadGradientLimit(FieldReader& reader, Training& training) {
  constexpr DecimalBounds kNorm{.min = 0, .max = 1e6, .above_min = true};
  const json& raw = reader.Raw("maxGradientNorm");
  training.relative_gradient_limit = raw.is_null() || raw == "Auto";
  if (training.relative_gradient_limit || raw == "None") return;
  double norm = 0;
  Violations violations;
  if (ReadDecimal(raw, "", kNorm, norm, &violations)) {
    training.max_gradient_norm = norm;
  } else {
    reader.Report("maxGradientNorm", "Auto, None or " + violations[0].allowed);
  }
}

void ReadTraining(FieldReader reader, Training& training, Violations* violations) {
  const bool model_right =
      reader.Require("model",
                     "one of mlp, lenet5, resnet20, resnet56, vgg16, resnet18, resnet50") &&
      reader.Enum("model", training.model,
                  {Model::kMlp, Model::kLeNet5, Model::kResNet20, Model::kResNet56, Model::kVgg16,
                   Model::kResNet18, Model::kResNet50});
  bool dataset_right = false;
  if (reader.Require("dataset", "a mapping with the name of a dataset")) {
    dataset_right = ReadDataset(reader.Child("dataset"), training.dataset);
  }
  if (model_right && dataset_right) {
    const SampleShape shape = ShapeOf(training.dataset);
    const SampleShape needed = ShapeNeededBy(training.model).value_or(shape);
    if (needed != shape) {
      reader.Report("model",
                    fmt::format("a model that takes the {} samples of {}", Describe(shape),
                                ToString(training.dataset.name)),
                    fmt::format("{} takes {}", ToString(training.model), Describe(needed)));
    }
  }
  const bool epochs_right =
      reader.Integer("epochs", training.epochs, 1, kMaxEpochs) || !reader.Has("epochs");
  // Members drop a batch of one sample: normalisation has no variance to work with.
  reader.Integer("batchSize", training.batch_size, 2, 65'536);
  reader.Decimal("learningRate", training.learning_rate,
                 {.min = 0, .max = 1000, .above_min = true});
  reader.Enum("learningRateScaling", training.learning_rate_scaling, kScalings);
  ReadSchedule(reader.Child("learningRateSchedule"), epochs_right, training.epochs,
               training.learning_rate_schedule, violations);
  reader.Decimal("momentum", training.momentum, {.min = 0, .max = 0.9999});
  reader.Boolean("nesterov", training.nesterov);
  reader.Decimal("weightDecay", training.weight_decay, {.min = 0, .max = 1});
  ReadGradientLimit(reader, training);
  reader.Enum("device", training.device, {Device::kAuto, Device::kCpu, Device::kGpu});
  reader.Enum(
      "precision", training.precision,
      {Precision::kFloat32, Precision::kTensorFloat32, Precision::kBFloat16, Precision::kFloat16});
  if (training.device == Device::kCpu && training.precision == Precision::kTensorFloat32) {
    reader.Report("precision", "Float32 or BFloat16 when device is CPU",
                  "TensorFloat32 needs a GPU");
  } else if (training.precision == Precision::kFloat16) {
    reader.Report("precision", "Float32, TensorFloat32 or BFloat16", "Float16 is not supported");
  }
  reader.Integer("seed", training.seed, 0, kMaxSeed);
  reader.Finish();
}

void ReadTemplate(FieldReader& reader, json& pod_template) {
  const json& raw = reader.Raw("template");
  if (!reader.Has("template")) return;
  if (!raw.is_object() || DumpJson(raw).size() > kMaxTemplateBytes) {
    reader.Report("template", fmt::format("a pod template of at most {} bytes", kMaxTemplateBytes));
  } else {
    pod_template = raw;
  }
}

void ReadTemplateFrom(FieldReader& workers, std::string& name) {
  const json& raw = workers.Raw("templateFrom");
  if (raw.is_null()) return;
  FieldReader reader = workers.Child("templateFrom");
  reader.Raw("name");
  if (IsDnsSubdomain(Text(raw, "name"))) {
    name = Text(raw, "name");
  } else if (raw.is_object()) {
    reader.Report("name", "the name of a PodTemplate");
  }
  reader.Finish();
}

void ReadWorkers(FieldReader reader, Workers& workers, Violations* violations) {
  const bool replicas_right =
      reader.Integer("replicas", workers.replicas, 1, kMaxReplicas) || !reader.Has("replicas");
  workers.max_replicas = workers.replicas;
  if (reader.Integer("minReplicas", workers.min_replicas, 1, kMaxReplicas) && replicas_right &&
      workers.min_replicas > workers.replicas) {
    reader.Report("minReplicas",
                  fmt::format("at most spec.workers.replicas ({})", workers.replicas));
  }
  if (reader.Integer("maxReplicas", workers.max_replicas, 1, kMaxReplicas) && replicas_right &&
      workers.max_replicas < workers.replicas) {
    reader.Report("maxReplicas",
                  fmt::format("at least spec.workers.replicas ({})", workers.replicas));
  }
  reader.List("removeFirst", kMaxRemoveFirst, [&](const json& value, const std::string& path) {
    if (!value.is_string() || !IsDnsSubdomain(value.get_ref<const std::string&>())) {
      violations->push_back({path, Found(value), "the name of a pod"});
      return;
    }
    workers.remove_first.push_back(value.get<std::string>());
  });
  ReadTemplate(reader, workers.pod_template);
  ReadTemplateFrom(reader, workers.template_from);
  reader.Finish();
}

void ReadFailurePolicy(FieldReader policy, FailurePolicy& result) {
  policy.Integer("maxRestarts", result.max_restarts, 0, 1'000'000);
  policy.Boolean("rejectLargeUpdates", result.reject_large_updates);
  int32_t seconds = 0;
  if (policy.Integer("stallSeconds", seconds, 1, kMaxSeconds)) result.stall_seconds = seconds;
  policy.Finish();
}

void ReadCheckpoint(FieldReader reader, CheckpointSpec& checkpoint) {
  reader.String("path", checkpoint.path, kMaxPath);
  reader.Integer("everySeconds", checkpoint.every_seconds, 1, kMaxSeconds);
  reader.Integer("keep", checkpoint.keep, 1, 1000);
  reader.Boolean("selfContained", checkpoint.self_contained);
  reader.Finish();
}

// REQUIRES: the algorithm has been read.
void ReadExchangeAndGraph(FieldReader& spec, TrainingJobSpec& result) {
  const char* const algorithm = ToString(result.algorithm);
  // With these, members send Float32 in frames, whatever else their links could do.
  const bool plain =
      result.algorithm == Algorithm::kApSgd || result.algorithm == Algorithm::kAllReduce;
  FieldReader exchange = spec.Child("exchange");
  const bool asynchronous = result.algorithm == Algorithm::kAdPsgd;
  int32_t per_step = 1;
  if (exchange.Integer("perStep", per_step, 0, 64)) {
    result.exchange.per_step = per_step;
    if (per_step != 1 && !asynchronous) {
      exchange.Report("perStep", "1 unless algorithm is ADPSGD");
    }
  }
  if (int32_t every_steps = 1; exchange.Integer("everySteps", every_steps, 1, 1000)) {
    result.exchange.every_steps = every_steps;
    if (every_steps > 1 && (!asynchronous || per_step != 1)) {
      exchange.Report("everySteps", "1 unless algorithm is ADPSGD and perStep is 1");
    }
  }
  if (Encoding encoding{}; exchange.Enum("encoding", encoding, kEncodings)) {
    result.exchange.encoding = encoding;
    if (encoding != Encoding::kFloat32 && plain) {
      exchange.Report("encoding", fmt::format("Float32 when algorithm is {}", algorithm));
    }
  }
  exchange.Enum("encryption", result.exchange.encryption,
                {Encryption::kMutualTls, Encryption::kNone});
  const bool read = exchange.Enum("transport", result.exchange.transport,
                                  {Transport::kAuto, Transport::kGrpc, Transport::kNccl});
  if (read && result.exchange.transport == Transport::kNccl &&
      result.exchange.encryption != Encryption::kNone) {
    exchange.Report("transport", "Auto or GRPC unless encryption is None", "NCCL does not encrypt");
  }
  if (read && result.exchange.transport == Transport::kNccl && plain) {
    exchange.Report("transport", fmt::format("Auto or GRPC when algorithm is {}", algorithm));
  }
  exchange.Finish();
  FieldReader graph = spec.Child("graph");
  graph.Enum("policy", result.graph.policy,
             {GraphPolicy::kAuto, GraphPolicy::kComplete, GraphPolicy::kRandomRegular,
              GraphPolicy::kRing, GraphPolicy::kExponential});
  if (result.graph.policy == GraphPolicy::kComplete && result.algorithm == Algorithm::kDPsgd) {
    graph.Report("policy", "Auto, RandomRegular, Ring or Exponential when algorithm is DPSGD",
                 "each step waits for an exchange with every neighbour");
  }
  if (result.graph.policy != GraphPolicy::kAuto && result.algorithm == Algorithm::kApSgd) {
    graph.Report("policy", "Auto when algorithm is APSGD",
                 "one worker is the parameter server for all others");
  }
  graph.Integer("degree", result.graph.degree, 2, 64);
  graph.Finish();
}

// Whether the template says what its first container runs, or a PodTemplate may say it.
bool MayHaveCommand(const json& workers) {
  if (!Child(workers, "templateFrom").is_null()) return true;
  const json& containers = Child(Child(Child(workers, "template"), "spec"), "containers");
  if (!containers.is_array() || containers.empty()) return false;
  const json& command = Child(containers[0], "command");
  return command.is_array() && !command.empty();
}

// `job` is the job's name, with which the names of the group's pods begin.
void ReadGroup(const json& value, const std::string& path, std::string_view job,
               TrainingJobSpec& result, Violations* violations) {
  FieldReader reader(value, path, violations);
  WorkerGroup group{.name = Text(value, "name")};
  reader.Raw("name");
  if (!IsDnsLabel(group.name, kMaxLabel)) {
    reader.Report("name", "lowercase letters, digits or '-', with no '-' at the start or end");
  } else if (job.size() + group.name.size() >= kMaxJobName) {
    reader.Report(
        "name",
        fmt::format("at most {} characters long together with metadata.name", kMaxJobName - 1),
        "pod names must be valid hostnames");
  } else if (std::ranges::count(result.worker_groups, group.name, &WorkerGroup::name) > 0) {
    reader.Report("name", "unique among the worker groups");
  }
  reader.Integer("replicas", group.replicas, 0, kMaxReplicas);
  ReadTemplate(reader, group.pod_template);
  ReadTemplateFrom(reader, group.template_from);
  if (result.scripted && !MayHaveCommand(value)) {
    reader.Report("template",
                  "a pod template whose spec.containers[0].command runs the training script",
                  "a group does not inherit from spec.workers.template");
  }
  reader.Finish();
  result.worker_groups.push_back(std::move(group));
}

void ReadAlgorithm(FieldReader& spec, TrainingJobSpec& result) {
  spec.Enum("algorithm", result.algorithm,
            {Algorithm::kAdPsgd, Algorithm::kDPsgd, Algorithm::kApSgd, Algorithm::kAllReduce});
  if (result.algorithm != Algorithm::kAdPsgd && result.scripted) {
    spec.Report("algorithm", "ADPSGD for a training script",
                fmt::format("{} supports only built-in models", ToString(result.algorithm)));
  }
}

void ReadScript(FieldReader& spec, TrainingJobSpec& result, Violations* violations) {
  constexpr size_t kMostPatterns = 64, kLongestPattern = 200;
  if (!result.scripted && !spec.Raw("script").is_null()) {
    return spec.Report("script", "unset when spec.training is set",
                       "a built-in model takes its options from spec.training");
  }
  FieldReader script = spec.Child("script");
  if (LearningRateScaling scaling{}; script.Enum("learningRateScaling", scaling, kScalings)) {
    result.script.learning_rate_scaling = scaling;
  }
  if (bool on = false; script.Boolean("learningRateRamp", on)) {
    result.script.learning_rate_ramp = on;
  }
  if (bool on = false; script.Boolean("exchangeFrozen", on)) result.script.exchange_frozen = on;
  for (const auto& list : {std::pair("localBuffers", &result.script.local_buffers),
                           std::pair("averagedBuffers", &result.script.averaged_buffers)}) {
    script.List(list.first, kMostPatterns, [&](const json& value, const std::string& path) {
      const std::string pattern = value.is_string() ? value.get<std::string>() : "";
      if (pattern.empty() || pattern.size() > kLongestPattern || !IsUtf8(pattern)) {
        violations->push_back({path, Found(value), "the name of a buffer, or a pattern with *"});
        return;
      }
      list.second->push_back(pattern);
    });
  }
  if (int32_t size = 0; script.Integer("worldSize", size, 1, kMaxReplicas)) {
    result.script.world_size = size;
  }
  if (bool on = false; script.Boolean("evenShares", on)) result.script.even_shares = on;
  if (bool on = false; script.Boolean("ownShards", on)) result.script.own_shards = on;
  if (bool on = false; script.Boolean("waitForTurns", on)) result.script.wait_for_turns = on;
  if (bool on = false; script.Boolean("gatherWithinWorker", on)) {
    result.script.gather_within_worker = on;
  }
  script.Finish();
}

// `job`: the job's name; nullopt for a worker's spec, which has no pod templates.
void ReadSpec(FieldReader spec, std::optional<std::string_view> job, TrainingJobSpec& result,
              Violations* violations) {
  result.scripted = spec.Raw("training").is_null();
  ReadAlgorithm(spec, result);
  if (!result.scripted) {
    ReadTraining(spec.Child("training"), result.training, violations);
  } else if (job && !MayHaveCommand(spec.Raw("workers"))) {
    spec.Report(
        "training", "a mapping with model and dataset",
        "to run a training script instead, set spec.workers.template.spec.containers[0].command");
  }
  ReadScript(spec, result, violations);
  ReadExchangeAndGraph(spec, result);
  ReadWorkers(spec.Child("workers"), result.workers, violations);
  spec.List("workerGroups", kMaxGroups, [&](const json& value, const std::string& path) {
    ReadGroup(value, path, job.value_or(""), result, violations);
  });
  ReadCheckpoint(spec.Child("checkpoint"), result.checkpoint);
  ReadFailurePolicy(spec.Child("failurePolicy"), result.failure_policy);
  spec.Boolean("suspend", result.suspend);
  int64_t seconds = 0;
  if (spec.Integer("activeDeadlineSeconds", seconds, 1, kMaxSeconds)) {
    result.active_deadline_seconds = seconds;
  }
  if (spec.Integer("ttlSecondsAfterFinished", seconds, 0, kMaxSeconds)) {
    result.ttl_seconds_after_finished = seconds;
  }
  spec.String("managedBy", result.managed_by, kMaxSubdomain);
  spec.Finish();
}

void AddBadText(const json& value, const std::string& path, Violations* violations) {
  if (value.is_string() && !IsUtf8(value.get_ref<const std::string&>())) {
    violations->push_back({path, Found(value), "UTF-8 text"});
  }
  if (value.is_array()) {
    for (size_t i = 0; i < value.size(); ++i) {
      AddBadText(value[i], fmt::format("{}[{}]", path, i), violations);
    }
  }
  if (!value.is_object()) return;
  for (const auto& [name, child] : value.items()) {
    if (!IsUtf8(name)) {
      violations->push_back(
          {path, fmt::format("the key {}", Found(name)), "a mapping with UTF-8 keys"});
      continue;
    }
    AddBadText(child, path == "." ? name : fmt::format("{}.{}", path, name), violations);
  }
}

absl::Status ToStatus(const Violations& violations) {
  return violations.empty() ? absl::OkStatus() : absl::InvalidArgumentError(Describe(violations));
}

}  // namespace

ParsedTrainingJob ParseTrainingJob(const json& object) {
  ParsedTrainingJob result;
  Violations* const violations = &result.violations;
  if (!object.is_object()) {
    violations->push_back({".", Found(object), "a TrainingJob"});
    return result;
  }
  FieldReader top(object, "", violations);
  if (top.Raw("apiVersion") != kApiVersion) top.Report("apiVersion", kApiVersion);
  if (top.Raw("kind") != kTrainingJobKind) top.Report("kind", kTrainingJobKind);
  ReadMetadata(top.Child("metadata"));
  result.job.metadata = MetadataOf(object);
  if (top.Require("spec", "a mapping")) {
    ReadSpec(top.Child("spec"), result.job.metadata.name, result.job.spec, violations);
  }
  result.job.status = StatusFromJson(top.Raw("status"));
  top.Finish();
  return result;
}

absl::StatusOr<TrainingJob> TrainingJobFromJson(const json& object) {
  ParsedTrainingJob parsed = ParseTrainingJob(object);
  if (absl::Status status = ToStatus(parsed.violations); !status.ok()) return status;
  return std::move(parsed.job);
}

absl::StatusOr<TrainingJobSpec> TrainingJobSpecFromJson(const json& spec) {
  TrainingJobSpec result;
  Violations violations;
  ReadSpec(FieldReader(spec, "spec", &violations), /*job=*/std::nullopt, result, &violations);
  if (absl::Status status = ToStatus(violations); !status.ok()) return status;
  return result;
}

Violations FindBadText(const json& object) {
  Violations violations;
  AddBadText(object, ".", &violations);
  return violations;
}

std::string Describe(const Violations& violations) {
  std::string result;
  for (const Violation& each : violations) {
    if (!result.empty()) result += '\n';
    result += each.path == "." ? "the job" : each.path;
    result += each.allowed.empty() ? " is an unknown field"
                                   : fmt::format(" must be {}, got {}", each.allowed, each.found);
    if (!each.hint.empty()) result += fmt::format(" ({})", each.hint);
  }
  return result;
}

absl::Status ApplyOverride(json& object, std::string_view assignment) {
  const size_t equals = assignment.find('=');
  if (equals == std::string_view::npos || equals == 0) {
    return absl::InvalidArgumentError(fmt::format(
        "an override must be PATH=VALUE, such as training.epochs=3, got \"{}\"", assignment));
  }
  absl::StatusOr<json> value = ParseYaml(assignment.substr(equals + 1));
  if (!value.ok()) {
    return absl::InvalidArgumentError(fmt::format("invalid value in \"{}\": {}", assignment,
                                                  std::string(value.status().message())));
  }
  if (!object.is_object())
    return absl::InvalidArgumentError("the job must be a mapping, got " + Found(object));
  const absl::StatusOr<json*> field = FieldAt(object["spec"], assignment.substr(0, equals));
  if (!field.ok()) return field.status();
  **field = *std::move(value);
  return absl::OkStatus();
}

}  // namespace grapevine::api
