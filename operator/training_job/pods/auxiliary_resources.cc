#include "operator/training_job/pods/auxiliary_resources.h"

#include <algorithm>

#include "api/labels.h"
#include "fmt/format.h"
#include "operator/controller/object_store.h"
#include "operator/training_job/pods/make_pod.h"
#include "operator/training_job/pods/pod_reader.h"

namespace grapevine::training_job {
namespace {

using nlohmann::json;

json OwnedObject(const api::TrainingJob& job, const char* api_version, const char* kind,
                 const std::string& name) {
  return {{"apiVersion", api_version},
          {"kind", kind},
          {"metadata",
           {{"name", name},
            {"namespace", job.metadata.name_space},
            {"labels", {{api::kJobNameLabel, job.metadata.name}}},
            {"ownerReferences", json::array({OwnerReference(job)})}}}};
}

absl::Status Taken(const controller::Resource& resource, const std::string& name) {
  return absl::FailedPreconditionError(fmt::format(
      "the name {} in {} is taken by an object that this job does not own", name, resource.plural));
}

// Creates `object`. If the job already has it, updates its spec if `update` is set.
absl::Status Ensure(controller::ApiClient& client, const api::TrainingJob& job,
                    const controller::Resource& resource, const json& object, bool update) {
  absl::Status created = client.Create(resource, object).status();
  if (!absl::IsAlreadyExists(created)) return created;
  const std::string name = object.at("metadata").at("name");
  const auto found = client.Get(resource, job.metadata.name_space, name);
  if (!found.ok()) return found.status();
  if (controller::ControllerUidOf(*found) != job.metadata.uid) return Taken(resource, name);
  if (!update) return absl::OkStatus();
  const json patch = {{"metadata", {{"uid", controller::UidOf(*found)}}},
                      {"spec", object.at("spec")}};
  return client.Patch(resource, job.metadata.name_space, name, patch).status();
}

absl::Status Remove(controller::ApiClient& client, const api::TrainingJob& job,
                    const controller::Resource& resource) {
  const auto found = client.Get(resource, job.metadata.name_space, job.metadata.name);
  if (absl::IsNotFound(found.status())) return absl::OkStatus();
  if (!found.ok()) return found.status();
  if (controller::ControllerUidOf(*found) != job.metadata.uid) return absl::OkStatus();
  const absl::Status status = client.Delete(resource, job.metadata.name_space, job.metadata.name,
                                            {.uid = controller::UidOf(*found)});
  return absl::IsNotFound(status) || absl::IsAborted(status) ? absl::OkStatus() : status;
}

}  // namespace

const controller::Resource kDisruptionBudgets = {"policy", "v1", "poddisruptionbudgets"};
const controller::Resource kServices = {"", "v1", "services"};

int32_t PodsThatStay(const api::TrainingJobSpec& spec) {
  return std::max(0, std::min(spec.workers.min_replicas, api::AllReplicas(spec) - 1));
}

AuxiliaryResources MakeAuxiliaryResources(const api::TrainingJob& job, bool over) {
  const json selector = {{api::kJobNameLabel, job.metadata.name}};
  const std::string& name = job.metadata.name;
  AuxiliaryResources resources{.service = OwnedObject(job, "v1", "Service", ServiceName(name))};
  resources.service["spec"] = {
      {"clusterIP", "None"}, {"selector", selector}, {"publishNotReadyAddresses", true}};
  if (over || job.spec.suspend) return resources;
  json budget = OwnedObject(job, "policy/v1", "PodDisruptionBudget", name);
  const json has_model = {{"key", kStartingLabel}, {"operator", "DoesNotExist"}};
  budget["spec"] = {
      {"minAvailable", PodsThatStay(job.spec)},
      {"selector", {{"matchLabels", selector}, {"matchExpressions", json::array({has_model})}}},
      // A pod that is not ready trains nothing.
      {"unhealthyPodEvictionPolicy", "AlwaysAllow"}};
  resources.disruption_budget = std::move(budget);
  return resources;
}

absl::Status EnsureAuxiliaryResources(controller::ApiClient& client, const api::TrainingJob& job,
                                      const AuxiliaryResources& wanted) {
  absl::Status status = Ensure(client, job, kServices, wanted.service, /*update=*/false);
  status.Update(wanted.disruption_budget
                    ? Ensure(client, job, kDisruptionBudgets, *wanted.disruption_budget,
                             /*update=*/true)
                    : Remove(client, job, kDisruptionBudgets));
  return status;
}

}  // namespace grapevine::training_job
