#include "operator/training_job/pods/make_pod.h"

#include <algorithm>
#include <cmath>
#include <optional>

#include "api/decimal.h"
#include "api/identity.h"
#include "api/labels.h"
#include "api/object_fields.h"
#include "base/check.h"
#include "base/text.h"
#include "fmt/format.h"
#include "operator/training_job/pods/claims.h"
#include "operator/training_job/pods/node_timeout.h"
#include "operator/training_job/pods/pod_reader.h"
#include "operator/training_job/policy/elasticity.h"

namespace grapevine::training_job {
namespace {

using nlohmann::json;

constexpr char kMetricsPortName[] = "metrics";
constexpr int kWorkerMetricsPort = 8080;  // of a template that names no other

json FromField(const char* name, const char* path) {
  return {{"name", name}, {"valueFrom", {{"fieldRef", {{"fieldPath", path}}}}}};
}

// The API server may have accepted any type here in a template.
json& Mapping(json& object, const char* key) {
  json& child = object[key];
  if (!child.is_object()) child = json::object();
  return child;
}

json& List(json& object, const char* key) {
  json& child = object[key];
  if (!child.is_array()) child = json::array();
  return child;
}

// Sets what a namespace with Pod Security "restricted" requires, except what the template sets for
// the pod. If the template has a securityContext for the container, only that one applies.
void Restrict(const json& spec, json& container) {
  if (container.contains("securityContext")) return;
  json rights = {{"runAsNonRoot", true},
                 {"readOnlyRootFilesystem", true},
                 {"allowPrivilegeEscalation", false},
                 {"capabilities", {{"drop", {"ALL"}}}},
                 {"seccompProfile", {{"type", "RuntimeDefault"}}}};
  const json& of_pod = api::Child(spec, "securityContext");
  if (!api::Child(of_pod, "runAsNonRoot").is_null() || api::Child(of_pod, "runAsUser") == 0) {
    rights.erase("runAsNonRoot");
  }
  if (!api::Child(of_pod, "seccompProfile").is_null()) rights.erase("seccompProfile");
  container["securityContext"] = std::move(rights);
}

// A scheduler does not know for which architecture an image is built. The worker's image is built
// together with the operator's.
void KeepToArchitecture(json& spec) {
#if defined(__aarch64__)
  constexpr char kArchitecture[] = "arm64";
#else
  constexpr char kArchitecture[] = "amd64";
#endif
  json& selector = Mapping(spec, "nodeSelector");
  selector.emplace("kubernetes.io/os", "linux");
  selector.emplace("kubernetes.io/arch", kArchitecture);
}

// The pod's status then has the end of the log of a container that fails.
void ReportLogOnError(json& container) {
  if (container.is_object()) container.emplace("terminationMessagePolicy", "FallbackToLogsOnError");
}

bool IsOnHostNetwork(const json& spec) { return api::Child(spec, "hostNetwork") == true; }

// Not on the node's own network, where all workers would need the same port.
void NameMetricsPort(const json& spec, bool open, json& container) {
  if (IsOnHostNetwork(spec)) return;
  json& ports = List(container, "ports");
  json port = kWorkerMetricsPort;
  const auto named = std::find_if(ports.begin(), ports.end(), [](const json& each) {
    return each.is_object() && each.contains("name") && each["name"] == kMetricsPortName;
  });
  if (named != ports.end()) {
    port = named->value("containerPort", json());
  } else {
    ports.push_back({{"name", kMetricsPortName}, {"containerPort", port}});
  }
  json& variables = container["env"];
  const std::string address = fmt::format("{}:{}", open ? "0.0.0.0" : "127.0.0.1", port.dump());
  variables.insert(variables.begin(), json({{"name", "GRAPEVINE_METRICS"}, {"value", address}}));
}

// Istio's sidecar does not know the workers' ports, and in its strict mode it rejects their
// connections. The template may decide with a label or an annotation.
void KeepOutOfMesh(json& metadata) {
  constexpr char kInject[] = "sidecar.istio.io/inject";
  if (!metadata["annotations"].contains(kInject)) metadata["labels"].emplace(kInject, "false");
}

constexpr char kHostname[] = "kubernetes.io/hostname";

constexpr char kRequired[] = "requiredDuringSchedulingIgnoredDuringExecution";
constexpr char kPreferred[] = "preferredDuringSchedulingIgnoredDuringExecution";

// True if the template has a pod affinity, even an empty one, or keeps pods apart by zone.
bool DecidesOnZones(const json& spec) {
  const auto by_zone = [](const json& term) {
    return api::Text(term, "topologyKey").contains("zone");  // clouds also have labels of their own
  };
  const auto preferably_by_zone = [&](const json& weighted) {
    return by_zone(api::Child(weighted, "podAffinityTerm"));
  };
  const json& affinity = api::Child(spec, "affinity");
  const json& apart = api::Child(affinity, "podAntiAffinity");
  return !api::Child(affinity, "podAffinity").is_null() ||
         std::ranges::any_of(api::Child(apart, kRequired), by_zone) ||
         std::ranges::any_of(api::Child(apart, kPreferred), preferably_by_zone) ||
         std::ranges::any_of(api::Child(spec, "topologySpreadConstraints"), by_zone);
}

const json& NodePreferences(const json& spec) {
  return api::Child(api::Child(api::Child(spec, "affinity"), "nodeAffinity"), kPreferred);
}

// Clouds charge for traffic between zones. The lowest weight lets the template's preferences among
// pods prevail. But a scheduler scales those and the preferences among nodes separately, so any
// weight here would cancel one of these. A term also attracts the pods that it selects, so it
// selects only those that have it.
void PreferOneZone(const api::TrainingJob& job, json& labels, json& spec) {
  constexpr char kLabel[] = "grapevine.dev/prefers-zone-of";
  labels.erase(kLabel);  // the template may be a copy of a pod
  if (DecidesOnZones(spec) || !NodePreferences(spec).empty()) return;
  labels[kLabel] = job.metadata.uid;
  const json term = {{"topologyKey", "topology.kubernetes.io/zone"},
                     {"labelSelector", {{"matchLabels", {{kLabel, job.metadata.uid}}}}}};
  List(Mapping(Mapping(spec, "affinity"), "podAffinity"), kPreferred)
      .push_back({{"weight", 1}, {"podAffinityTerm", term}});
}

// True if the template has its own rules for which pods share a node.
bool SpeaksOfNodes(const json& spec) {
  for (const char* kind : {"podAffinity", "podAntiAffinity"}) {
    const json& rules = api::Child(api::Child(spec, "affinity"), kind);
    if (!api::Entry(rules, kRequired, "topologyKey", kHostname).is_null()) return true;
  }
  return false;
}

// Selects the job's pods that mount `claim`.
json PodsWithClaim(const api::TrainingJob& job, const std::string& claim) {
  json selector = {{"matchLabels", {{api::kJobUidLabel, job.metadata.uid}}}};
  const auto mounts = [&](const api::WorkerGroup& group) {
    return std::ranges::count(ClaimsOf(group.pod_template), claim, &SharedClaim::name) > 0;
  };
  // Pods of spec.workers have no label of a group: NotIn selects them, and In does not.
  const std::vector<api::WorkerGroup> groups = api::GroupsOf(job.spec);
  const bool of_workers = mounts(groups.front());
  json others = json::array();
  for (const api::WorkerGroup& group : groups) {
    if (mounts(group) != of_workers) others.push_back(group.name);
  }
  if (others.empty()) return selector;
  selector["matchExpressions"].push_back({{"key", api::kWorkerGroupLabel},
                                          {"operator", of_workers ? "NotIn" : "In"},
                                          {"values", std::move(others)}});
  return selector;
}

// The first pod may go anywhere: a scheduler ignores an affinity to pods with the pod's own labels
// while there are none.
void KeepBeside(const json& selector, json& spec) {
  if (SpeaksOfNodes(spec)) return;
  List(Mapping(Mapping(spec, "affinity"), "podAffinity"), kRequired)
      .push_back({{"topologyKey", kHostname}, {"labelSelector", selector}});
}

// Only a preference, since the job may have no other node. The template may prefer just these
// nodes, so the term is repeated until it weighs over twice as much as all of the template's.
void AvoidNodes(const std::set<std::string>& nodes, json& spec) {
  constexpr int kHighestWeight = 100;
  json fields = json::array();
  for (const std::string& node : nodes) {  // a requirement on a field takes only one value
    fields.push_back(
        {{"key", "metadata.name"}, {"operator", "NotIn"}, {"values", json::array({node})}});
  }
  json& terms = List(Mapping(Mapping(spec, "affinity"), "nodeAffinity"), kPreferred);
  int64_t own = 0;
  for (const json& term : terms) {
    own += std::clamp<int64_t>(api::Integer(term, "weight"), 0, kHighestWeight);
  }
  for (int64_t weight = 0; weight <= 2 * own; weight += kHighestWeight) {
    terms.push_back({{"weight", kHighestWeight}, {"preference", {{"matchFields", fields}}}});
  }
}

constexpr char kTokenVolume[] = "grapevine-token";
constexpr char kTokenFolder[] = "/var/run/secrets/grapevine.dev";
constexpr char kTokenFile[] = "token";
constexpr int kTokenSeconds = 3600;  // the kubelet renews it earlier; at least 600

// Adds a token of the pod's service account. It is only valid for the coordinator, and only while
// the pod exists.
void AddToken(json& spec, json& container) {
  const json token = {{"path", kTokenFile},
                      {"audience", api::kTopologyAudience},
                      {"expirationSeconds", kTokenSeconds}};
  List(spec, "volumes")
      .push_back({{"name", kTokenVolume},
                  {"projected", {{"sources", {{{"serviceAccountToken", token}}}}}}});
  List(container, "volumeMounts")
      .push_back({{"name", kTokenVolume}, {"mountPath", kTokenFolder}, {"readOnly", true}});
  List(container, "env")
      .push_back(
          {{"name", "GRAPEVINE_TOKEN"}, {"value", fmt::format("{}/{}", kTokenFolder, kTokenFile)}});
}

constexpr char kSharedMemory[] = "/dev/shm";
constexpr char kSharedMemoryVolume[] = "grapevine-shm";

// The default is 64 MiB, which is too little for PyTorch's data loaders.
void AddSharedMemory(json& spec, json& container) {
  json& mounts = List(container, "volumeMounts");
  const bool mounted = std::ranges::any_of(mounts, [](const json& mount) {
    const std::string path = api::Text(mount, "mountPath");
    return path == kSharedMemory || path == std::string(kSharedMemory) + "/";
  });
  if (mounted) return;
  mounts.push_back({{"name", kSharedMemoryVolume}, {"mountPath", kSharedMemory}});
  List(spec, "volumes")
      .push_back({{"name", kSharedMemoryVolume}, {"emptyDir", {{"medium", "Memory"}}}});
}

// By what a container requests GPUs; empty if it requests none. A claim may be for any device, so
// the worker looks whether it has got a GPU.
std::string GpuResource(const json& container) {
  const json& resources = api::Child(container, "resources");
  const json& limits = api::Child(resources, "limits");
  if (limits.is_object()) {
    for (const auto& [name, count] : limits.items()) {
      const bool gpu = name.starts_with("nvidia.com/gpu") || name.starts_with("nvidia.com/mig-");
      if (gpu && count != 0 && count != "0") return name;
    }
  }
  return api::Child(resources, "claims").empty() ? "" : "a claim";
}

// As a worker takes it; nullopt if `cpus`, a quantity such as 2, "2.5" or "2500m", says nothing.
std::optional<std::string> ThreadsFor(const json& cpus) {
  std::string text = cpus.is_string() ? cpus.get<std::string>() : cpus.dump();
  const bool thousandths = text.ends_with('m');
  if (thousandths) text.pop_back();
  const std::optional<double> number = api::ParseDecimal(text);
  if (!number || *number <= 0) return std::nullopt;
  constexpr double kMost = 1024;
  return fmt::format("{:.0f}", std::min(kMost, std::ceil(*number / (thousandths ? 1000 : 1))));
}

// The number of threads by the limit of the container, or else of the whole pod; null: no limit.
json ThreadsOf(const json& spec, const json& container) {
  json variable = {{"name", "GRAPEVINE_THREADS"}};
  if (container.contains("/resources/limits/cpu"_json_pointer)) {  // which is rounded up
    variable["valueFrom"] = {{"resourceFieldRef", {{"resource", "limits.cpu"}}}};
    return variable;
  }
  // For such a container, the field above has the CPUs of the node on older kubelets.
  const json& limits = api::Child(api::Child(spec, "resources"), "limits");
  const auto threads = ThreadsFor(api::Child(limits, "cpu"));
  if (!threads) return nullptr;
  variable["value"] = *threads;
  return variable;
}

// If two variables have the same name, the later one counts.
void AddEnvironment(const json& spec, const std::string& job, const WorkerLaunch& launch,
                    json& container) {
  json& variables = List(container, "env");
  if (launch.pod_network) {
    // These go to the front, so that the template can override the address and the number of
    // threads.
    variables.insert(variables.begin(), {{{"name", "GRAPEVINE_LISTEN"}, {"value", "0.0.0.0:0"}},
                                         FromField("GRAPEVINE_ADVERTISE", "status.podIP")});
    if (const json threads = ThreadsOf(spec, container); !threads.is_null()) {
      variables.insert(variables.begin(), threads);
    }
    if (const std::string gpu = GpuResource(container); !gpu.empty()) {
      variables.push_back({{"name", "GRAPEVINE_GPU"}, {"value", gpu}});
    }
  }
  variables.push_back({{"name", "GRAPEVINE_HUB"}, {"value", launch.coordinator_address}});
  variables.push_back({{"name", "GRAPEVINE_JOB"}, {"value", job}});
  variables.push_back(FromField("GRAPEVINE_NAMESPACE", "metadata.namespace"));
  variables.push_back(FromField("GRAPEVINE_POD", "metadata.name"));
  variables.push_back(FromField("GRAPEVINE_POD_UID", "metadata.uid"));
}

// What all scripts of a job have alike from their first line.
void AddScriptStart(const api::TrainingJob& job, const WorkerLaunch& launch, json& container) {
  constexpr uint64_t kSeeds = uint64_t{1} << 31;
  const std::string seed = std::to_string(Fnv1a(job.metadata.uid) % kSeeds);
  json& variables = List(container, "env");
  if (launch.pod_network) {  // to the front: the template may say otherwise
    variables.insert(variables.begin(), json({{"name", "PYTHONHASHSEED"}, {"value", seed}}));
  }
  variables.push_back({{"name", "GRAPEVINE_SEED"}, {"value", seed}});
  variables.push_back(
      {{"name", "GRAPEVINE_WORLD_SIZE"}, {"value", std::to_string(api::WorldSizeOf(job))}});
}

}  // namespace

std::string PodName(const std::string& job, const PodToCreate& pod) {
  return fmt::format("{}{}{}-{}-{}", job, pod.group.empty() ? "" : "-", pod.group, pod.slot,
                     pod.incarnation);
}

std::string ServiceName(const std::string& job) {
  const bool begins_with_digit = !job.empty() && job.front() >= '0' && job.front() <= '9';
  return begins_with_digit ? "job-" + job : job;
}

std::string WhyNoImage(const api::TrainingJobSpec& spec) {
  if (!spec.scripted) return "";
  constexpr char kImage[] = "/spec/containers/0/image";
  const std::vector<api::WorkerGroup> groups = api::GroupsOf(spec);
  for (size_t i = 0; i < groups.size(); ++i) {
    const json image = groups[i].pod_template.value(json::json_pointer(kImage), json());
    if ((image.is_string() && image != "") || !groups[i].template_from.empty()) continue;
    return api::PathOfGroup(i) +
           ".template.spec.containers[0].image must be set to an image with the training script, "
           "PyTorch and the package grapevine-train";
  }
  return "";
}

json OwnerReference(const api::TrainingJob& job) {
  return {{"apiVersion", api::kApiVersion},
          {"kind", api::kTrainingJobKind},
          {"name", job.metadata.name},
          {"uid", job.metadata.uid},
          {"controller", true},
          {"blockOwnerDeletion", true}};
}

json MakeWorkerPod(const api::TrainingJob& job, const PodToCreate& pod,
                   const WorkerLaunch& launch) {
  const std::vector<api::WorkerGroup> groups = api::GroupsOf(job.spec);
  const auto group = std::ranges::find(groups, pod.group, &api::WorkerGroup::name);
  GRAPEVINE_CHECK(group != groups.end());
  json object = group->pod_template;
  if (!object.is_object()) object = json::object();
  object["apiVersion"] = "v1";
  object["kind"] = "Pod";
  json& metadata = Mapping(object, "metadata");
  json& labels = Mapping(metadata, "labels");
  metadata["name"] = PodName(job.metadata.name, pod);
  metadata["namespace"] = job.metadata.name_space;
  for (const char* queue : {api::kQueueNameLabel, api::kQueuePriorityLabel}) {
    const auto of_job = job.metadata.labels.find(queue);
    // If the template names another queue, that one counts.
    if (of_job != job.metadata.labels.end()) labels.emplace(queue, of_job->second);
  }
  labels[api::kJobNameLabel] = job.metadata.name;
  labels[api::kJobUidLabel] = job.metadata.uid;
  labels.erase(api::kWorkerGroupLabel);
  if (!pod.group.empty()) labels[api::kWorkerGroupLabel] = pod.group;
  labels[api::kSlotLabel] = std::to_string(pod.slot);
  labels[api::kIncarnationLabel] = std::to_string(pod.incarnation);
  const api::WorkerGroup written =
      api::GroupsAsWritten(job.spec)[static_cast<size_t>(group - groups.begin())];
  Mapping(metadata, "annotations")[api::kTemplateHashAnnotation] =
      TemplateHash(written.pod_template, written.template_from);
  metadata["annotations"].erase(kEndedInOrderAnnotation);  // the template may be a copy of a pod
  metadata["ownerReferences"] = json::array({OwnerReference(job)});
  json& spec = Mapping(object, "spec");
  spec["restartPolicy"] = "Never";
  if (!pod.pod_group.empty()) spec["schedulingGroup"] = {{"podGroupName", pod.pod_group}};
  json& containers = spec["containers"];
  if (!containers.is_array() || containers.empty()) {
    containers = json::array({{{"name", "worker"}}});
  }
  if (!containers[0].is_object()) containers[0] = {{"name", "worker"}};
  if (!launch.image.empty() && !containers[0].contains("image")) {
    containers[0]["image"] = launch.image;
    if (launch.pod_network) {
      Restrict(spec, containers[0]);
      KeepToArchitecture(spec);
    }
  }
  if (const std::string name = api::Text(containers[0], "name"); !name.empty()) {
    metadata["annotations"][kWorkerContainerAnnotation] = name;
  }
  ReportLogOnError(containers[0]);
  if (spec.contains("initContainers")) {
    std::ranges::for_each(List(spec, "initContainers"), ReportLogOnError);
  }
  if (launch.pod_network) {
    labels[kStartingLabel] = "true";
    AddTolerations(spec);
    // Without their own TLS, the job may rely on that of the mesh.
    if (job.spec.exchange.encryption == api::Encryption::kMutualTls) KeepOutOfMesh(metadata);
    // Together with the Service of auxiliary_resources.h, this gives the pod a DNS name.
    spec["hostname"] = metadata["name"];
    spec["subdomain"] = ServiceName(job.metadata.name);
    // The node's own DNS does not know the coordinator's name.
    if (IsOnHostNetwork(spec)) spec.emplace("dnsPolicy", "ClusterFirstWithHostNet");
    metadata["annotations"].erase(kAvoidsNodesAnnotation);  // the template may be a copy of a pod
    if (!pod.avoided_nodes.empty()) {
      AvoidNodes(pod.avoided_nodes, spec);
      metadata["annotations"][kAvoidsNodesAnnotation] = "true";
    }
    // After AvoidNodes, to which it yields; before KeepBeside, whose affinity is not the
    // template's.
    PreferOneZone(job, labels, spec);
    if (!pod.one_node_claim.empty()) KeepBeside(PodsWithClaim(job, pod.one_node_claim), spec);
    if (job.spec.scripted) {
      AddSharedMemory(spec, containers[0]);
      json& variables = List(containers[0], "env");  // to the front: the template may say otherwise
      variables.insert(variables.begin(), json({{"name", "PYTHONUNBUFFERED"}, {"value", "1"}}));
      // torchrun would kill its ranks after 30 s, while they may supply the last checkpoint.
      if (const int64_t grace = api::Integer(spec, "terminationGracePeriodSeconds"); grace > 30) {
        variables.insert(variables.begin(), json({{"name", "TORCH_ELASTIC_SHUTDOWN_TIMEOUT"},
                                                  {"value", std::to_string(grace)}}));
      }
      if (const std::string& path = job.spec.checkpoint.path; !path.empty()) {
        variables.push_back(
            {{"name", "GRAPEVINE_JOB_FOLDER"}, {"value", path + "/" + job.metadata.uid}});
      }
    }
  }
  if (job.spec.scripted) AddScriptStart(job, launch, containers[0]);
  if (const std::string& file = job.spec.first_weights; !file.empty()) {
    List(containers[0], "env").push_back({{"name", "GRAPEVINE_FROM"}, {"value", file}});
  }
  AddEnvironment(spec, job.metadata.name, launch, containers[0]);
  if (launch.pod_network) NameMetricsPort(spec, launch.open_metrics, containers[0]);
  if (launch.trusted) {
    List(containers[0], "env")
        .push_back({{"name", "GRAPEVINE_TRUSTED"}, {"value", launch.trusted()}});
    if (job.spec.exchange.encryption == api::Encryption::kMutualTls) AddToken(spec, containers[0]);
  }
  return object;
}

}  // namespace grapevine::training_job
