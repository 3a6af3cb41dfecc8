#include "cli/files/job_file.h"

#include <algorithm>
#include <cerrno>
#include <cmath>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <span>
#include <system_error>
#include <utility>

#include "absl/strings/str_join.h"
#include "api/decimal.h"
#include "api/field_reader.h"
#include "api/labels.h"
#include "api/object_fields.h"
#include "api/validation.h"
#include "api/yaml.h"
#include "cli/files/object_name.h"
#include "fmt/format.h"

namespace grapevine::files {
namespace {

using nlohmann::json;

constexpr size_t kLongestName = 40;
constexpr size_t kMostNamed = 10;  // in an error

absl::StatusOr<std::string> ReadFile(const std::string& path) {
  std::error_code error;
  const std::filesystem::file_status found = std::filesystem::status(path, error);
  if (found.type() == std::filesystem::file_type::not_found) {
    return absl::NotFoundError(fmt::format("{}: no such file", path));
  }
  if (error) {
    return absl::InvalidArgumentError(fmt::format("cannot read {}: {}", path, error.message()));
  }
  std::ifstream file(path);
  // One more byte shows whether the file is too large.
  std::string text(api::kMaxYamlBytes + 1, '\0');
  file.read(text.data(), static_cast<std::streamsize>(text.size()));
  if (!file.is_open() || file.bad()) {
    return absl::InvalidArgumentError(
        fmt::format("cannot read {}: {}", path, std::strerror(errno)));
  }
  text.resize(static_cast<size_t>(file.gcount()));
  if (text.size() > api::kMaxYamlBytes) {
    return absl::InvalidArgumentError(
        fmt::format("{} is too large: more than {} bytes", path, api::kMaxYamlBytes));
  }
  return text;
}

// The mapping under `key`, created if it is missing; nullptr if there is something else, which the
// parser will report.
json* Section(json& object, const char* key) {
  if (!object.is_object()) return nullptr;
  json& section = object[key];
  if (section.is_null()) section = json::object();
  return section.is_object() ? &section : nullptr;
}

// In YAML, an empty `key:` means the same as no key.
bool Lacks(const json& section, const char* key) {
  return !section.contains(key) || section[key].is_null();
}

void SetWorkers(json& spec, int replicas) {
  json* workers = Section(spec, "workers");
  if (workers == nullptr) return;
  (*workers)["replicas"] = replicas;
  for (const char* bound : {"minReplicas", "maxReplicas"}) {
    if (!workers->contains(bound) || !(*workers)[bound].is_number_integer()) continue;
    const auto present = (*workers)[bound].get<int64_t>();
    if (present < 1 || present > api::kMaxReplicas) continue;  // for validation to report
    (*workers)[bound] = std::string_view(bound) == "minReplicas"
                            ? std::min<int64_t>(present, replicas)
                            : std::max<int64_t>(present, replicas);
  }
}

// The first Python file in `command`; or else the last part of the module after -m; or else its
// program. `-m grapevine` only starts the rest of the command.
std::string NameOf(std::span<const std::string> command) {
  const auto script =
      std::ranges::find_if(command, [](const std::string& each) { return each.ends_with(".py"); });
  if (script != command.end()) return std::filesystem::path(*script).stem();
  std::string program = std::filesystem::path(command.front()).stem();
  const auto option = std::ranges::find(command, "-m");
  const bool runs_modules = option == command.begin() || program.starts_with("python") ||
                            program == "torchrun" || program == "accelerate";
  if (!runs_modules || command.end() - option < 2) return program;
  const std::string& module = option[1];
  if (module == "grapevine" && option + 2 != command.end())
    return NameOf({option + 2, command.end()});
  return module.substr(module.rfind('.') + 1);
}

// The job for a command without a job file.
json JobOf(const std::vector<std::string>& command) {
  const std::string name = ToObjectName(NameOf(command), kLongestName, "job");
  return {{"apiVersion", api::kApiVersion},
          {"kind", api::kTrainingJobKind},
          {"metadata", {{"name", name}}}};
}

// The objects of a file, including those in a List, which `kubectl get -o yaml` may print.
std::vector<json> ObjectsOf(std::vector<json> documents) {
  std::vector<json> objects;
  for (json& document : documents) {
    json* const items =
        api::Text(document, "kind") == "List" ? api::Inner(document, "items") : nullptr;
    if (items == nullptr) {
      objects.push_back(std::move(document));
    } else {
      for (json& item : *items) objects.push_back(std::move(item));
    }
  }
  return objects;
}

// Finds the only TrainingJob in a file that may have other objects for a cluster. A single object
// is returned as it is: the parser reports what is wrong with it.
absl::StatusOr<json> ChooseJob(std::vector<json> objects) {
  if (objects.size() == 1) return std::move(objects.front());
  std::vector<std::string> kinds;
  std::vector<std::string> names;
  json* job = nullptr;
  for (json& object : objects) {
    kinds.push_back(api::Found(api::Child(object, "kind")));
    if (api::Text(object, "kind") != api::kTrainingJobKind) continue;
    names.push_back(api::Found(api::Child(api::Child(object, "metadata"), "name")));
    job = &object;
  }
  if (names.size() == 1) return std::move(*job);
  kinds.resize(std::min(kinds.size(), kMostNamed));
  names.resize(std::min(names.size(), kMostNamed));
  return absl::InvalidArgumentError(
      names.empty() ? fmt::format("the file must contain a TrainingJob, got {}",
                                  kinds.empty() ? "nothing" : absl::StrJoin(kinds, ", "))
                    : fmt::format("the file must contain only one TrainingJob, got {}",
                                  absl::StrJoin(names, ", ")));
}

// Removes what an API server adds to an object and `kubectl get -o yaml` prints. Also removes a
// request to stop the job, which was for an earlier run.
void DropServerFields(json& object) {
  if (!object.is_object()) return;
  object.erase("status");
  json* const metadata = api::Inner(object, "metadata");
  if (metadata == nullptr || !metadata->is_object()) return;
  for (const char* name :
       {"creationTimestamp", "deletionGracePeriodSeconds", "deletionTimestamp", "finalizers",
        "generation", "managedFields", "ownerReferences", "resourceVersion", "selfLink", "uid"}) {
    metadata->erase(name);
  }
  json* const annotations = api::Inner(*metadata, "annotations");
  if (annotations != nullptr && annotations->is_object()) {
    annotations->erase(api::kStopRequestedAnnotation);
  }
}

absl::StatusOr<json> ReadJob(const JobFileOptions& options) {
  if (options.file.empty() && options.command.empty() && !options.recorded.is_object()) {
    return absl::InvalidArgumentError(
        "nothing to run: pass a job file, or a command after --, as in: "
        "grapevine run -- python train.py");
  }
  if (!options.command.empty() && !options.dataset_path.empty()) {
    return absl::InvalidArgumentError(
        "--dataset-path applies only to built-in models; for a script, pass the path in its own "
        "arguments, after --");
  }
  if (options.recorded.is_object()) return options.recorded;
  if (options.file.empty()) return JobOf(options.command);
  if (options.file.ends_with(".py")) {
    return absl::InvalidArgumentError(
        fmt::format("{} is a script, not a job file; to run it: grapevine run -- python {}",
                    options.file, options.file));
  }
  const absl::StatusOr<std::string> text =
      options.text.empty() ? ReadFile(options.file) : options.text;
  if (!text.ok()) return text.status();
  auto documents = api::ParseYamlDocuments(*text);
  auto object = documents.ok() ? ChooseJob(ObjectsOf(*std::move(documents)))
                               : absl::StatusOr<json>(documents.status());
  if (!object.ok()) {
    return absl::InvalidArgumentError(
        fmt::format("{}: {}", options.file, std::string(object.status().message())));
  }
  DropServerFields(*object);
  return object;
}

// The mappings that may have a pod template: spec.workers and each of spec.workerGroups.
std::vector<json*> SectionsOfWorkers(json& spec) {
  json* const workers = Section(spec, "workers");
  if (workers == nullptr) return {};
  std::vector<json*> sections = {workers};
  if (json* const groups = api::Inner(spec, "workerGroups")) {
    for (json& group : *groups) sections.push_back(&group);
  }
  return sections;
}

// Sets the command of the first container, which is the worker's: `command`, or `worker` if the
// template has none.
void SetCommand(json& workers, const std::vector<std::string>& command, const std::string& worker) {
  json* pod = Section(workers, "template");
  json* pod_spec = pod != nullptr ? Section(*pod, "spec") : nullptr;
  if (pod_spec == nullptr) return;
  json& containers = (*pod_spec)["containers"];
  if (containers.empty()) containers = json::array({nullptr});
  if (!containers.is_array()) return;
  json& container = containers[0];
  if (container.is_null()) container = {{"name", "worker"}};
  if (!container.is_object()) return;
  if (!command.empty()) {
    container["command"] = command;
    container.erase("args");
  } else if (Lacks(container, "command") || container["command"].empty()) {
    container["command"] = json::array({worker});
  }
}

absl::Status MakeAbsolute(json* section) {
  if (section == nullptr || !section->contains("path") || !(*section)["path"].is_string()) {
    return absl::OkStatus();
  }
  const std::string path = (*section)["path"];
  if (path.empty()) return absl::OkStatus();
  std::error_code error;
  const std::filesystem::path absolute = std::filesystem::absolute(path, error);
  if (error) {
    return absl::InvalidArgumentError(
        fmt::format("cannot make the path {} absolute: {}", path, error.message()));
  }
  (*section)["path"] = absolute.lexically_normal();
  return absl::OkStatus();
}

// All but --set and the command.
void ApplyOptions(const JobFileOptions& options, json& object) {
  json* spec = Section(object, "spec");
  if (spec == nullptr) return;
  if (options.workers) SetWorkers(*spec, *options.workers);
  if (!options.dataset_path.empty()) {
    json* training = Section(*spec, "training");
    json* dataset = training != nullptr ? Section(*training, "dataset") : nullptr;
    if (dataset != nullptr) (*dataset)["path"] = options.dataset_path;
  }
  json* checkpoint = options.checkpoint_path.empty() ? nullptr : Section(*spec, "checkpoint");
  if (checkpoint != nullptr) (*checkpoint)["path"] = options.checkpoint_path;
}

void FillInDefaults(json& object) {
  if (json* metadata = Section(object, "metadata")) {
    if (Lacks(*metadata, "namespace")) (*metadata)["namespace"] = "default";
  }
  json* spec = Section(object, "spec");
  json* checkpoint = spec != nullptr ? Section(*spec, "checkpoint") : nullptr;
  if (checkpoint != nullptr && Lacks(*checkpoint, "path")) {
    (*checkpoint)["path"] = kDefaultCheckpointPath;
  }
}

json WithOverrides(const JobFileOptions& options, json object) {
  for (const std::string& assignment : options.set) {
    api::ApplyOverride(object, assignment).IgnoreError();  // LoadJobFile reports it
  }
  return object;
}

void MarkDefaultCheckpointPath(JobFile& file) {
  file.job.metadata.annotations[api::kDefaultCheckpointPathAnnotation] = "true";
  file.object["metadata"]["annotations"] = file.job.metadata.annotations;
}

// As in a cluster, a job without maxReplicas may be scaled to any number.
void OpenMaximum(json& object) {
  json* spec = Section(object, "spec");
  json* workers = spec != nullptr ? Section(*spec, "workers") : nullptr;
  if (workers != nullptr && Lacks(*workers, "maxReplicas")) {
    (*workers)["maxReplicas"] = api::kMaxReplicas;
  }
}

absl::Status MakePathsAbsolute(json& object) {
  json* spec = Section(object, "spec");
  if (spec == nullptr) return absl::OkStatus();
  absl::Status status = MakeAbsolute(Section(*spec, "checkpoint"));
  if (!Lacks(*spec, "training") && (*spec)["training"].is_object()) {
    status.Update(MakeAbsolute(Section((*spec)["training"], "dataset")));
  }
  return status;
}

// The API server accepts a number with a fraction only as a string.
void FindFractions(const json& value, const std::string& path, std::vector<std::string>& warnings) {
  if (value.is_number_float() && value != std::floor(value.get<double>())) {
    warnings.push_back(fmt::format("{}: a cluster only accepts this number in quotes: \"{}\"", path,
                                   api::FormatDecimal(value.get<double>())));
  }
  if (!value.is_structured()) return;
  for (const auto& [name, child] : value.items()) {
    FindFractions(child,
                  fmt::format(fmt::runtime(value.is_array() ? "{}[{}]" : "{}.{}"), path, name),
                  warnings);
  }
}

// A script and a built-in model exclude each other.
absl::Status CheckCommand(const JobFileOptions& options, const json& object) {
  if (options.command.empty()) return absl::OkStatus();
  const json& spec = api::Child(object, "spec");
  if (!spec.is_object() || Lacks(spec, "training")) return absl::OkStatus();
  return absl::InvalidArgumentError(
      fmt::format("{}: spec.training trains a built-in model, but the command after -- runs a "
                  "script; remove one of them",
                  options.file.empty() ? "--set" : options.file));
}

// These fields are valid in a cluster, but here nobody else would ever start the job.
void RejectDeferredStart(const api::TrainingJobSpec& spec,
                         std::vector<api::Violation>& violations) {
  if (spec.suspend) {
    violations.push_back(
        {"spec.suspend", "true", "false", "grapevine run starts the job immediately"});
  }
  if (!spec.managed_by.empty()) {
    violations.push_back({"spec.managedBy", api::Found(spec.managed_by), "unset",
                          "grapevine run manages the job itself"});
  }
}

// For the claims among them, pods would wait for ever.
void LeaveOutVolumes(json& workers) {
  const auto pod = "/template/spec"_json_pointer;
  if (workers.contains(pod / "volumes")) workers[pod].erase("volumes");
}

// PodTemplates are objects of a cluster.
void LeaveOutTemplateFrom(json& workers, std::vector<std::string>& warnings) {
  const std::string name = api::Text(api::Child(workers, "templateFrom"), "name");
  if (name.empty()) return;
  workers.erase("templateFrom");
  warnings.push_back(
      fmt::format("templateFrom is ignored: only a cluster has PodTemplate {}", name));
}

void AdaptTemplates(json& spec, const std::vector<std::string>& command, const std::string& worker,
                    std::vector<std::string>& warnings) {
  // A job without `training` does not run the worker program itself.
  const bool sets_command = !command.empty() || !Lacks(spec, "training");
  for (json* workers : SectionsOfWorkers(spec)) {
    if (sets_command) SetCommand(*workers, command, worker);
    LeaveOutVolumes(*workers);
    LeaveOutTemplateFrom(*workers, warnings);
  }
}

// This could delete the job before the run ends.
void LeaveOutTimeToLive(JobFile& file) {
  file.object["spec"].erase("ttlSecondsAfterFinished");
  file.job.spec.ttl_seconds_after_finished.reset();
}

}  // namespace

absl::StatusOr<JobFile> LoadJobFile(const JobFileOptions& options, const std::string& worker) {
  auto object = ReadJob(options);
  if (!object.ok()) return object.status();
  std::vector<std::string> warnings;
  FindFractions(api::Child(api::Child(*object, "spec"), "training"), "spec.training", warnings);
  ApplyOptions(options, *object);
  json given = WithOverrides(options, *object);
  const bool sets_checkpoint_path =
      !Lacks(api::Child(api::Child(given, "spec"), "checkpoint"), "path");
  FillInDefaults(*object);
  for (const std::string& assignment : options.set) {
    const absl::Status status = api::ApplyOverride(*object, assignment);
    if (!status.ok()) {
      return absl::InvalidArgumentError(
          fmt::format("--set {}: {}", assignment, std::string(status.message())));
    }
  }
  OpenMaximum(*object);
  if (absl::Status status = CheckCommand(options, *object); !status.ok()) return status;
  if (json* spec = Section(*object, "spec")) {
    AdaptTemplates(*spec, options.command, worker, warnings);
  }
  if (absl::Status status = MakePathsAbsolute(*object); !status.ok()) return status;
  const auto refuse = [&options](const std::vector<api::Violation>& violations) {
    return absl::InvalidArgumentError(fmt::format(
        "{}:\n{}", options.file.empty() ? "the job" : options.file, api::Describe(violations)));
  };
  if (const auto bad_text = api::FindBadText(*object); !bad_text.empty()) return refuse(bad_text);
  api::ParsedTrainingJob parsed = api::ParseTrainingJob(*object);
  RejectDeferredStart(parsed.job.spec, parsed.violations);
  if (!parsed.violations.empty()) return refuse(parsed.violations);
  JobFile file{*std::move(object), std::move(parsed.job), std::move(warnings), std::move(given)};
  LeaveOutTimeToLive(file);
  if (file.job.spec.scripted && !sets_checkpoint_path) MarkDefaultCheckpointPath(file);
  return file;
}

}  // namespace grapevine::files
