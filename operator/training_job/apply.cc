#include "operator/training_job/apply.h"

#include <algorithm>
#include <bit>
#include <optional>
#include <span>
#include <thread>

#include "absl/base/thread_annotations.h"
#include "api/labels.h"
#include "api/object_fields.h"
#include "base/mutex.h"
#include "fmt/format.h"
#include "operator/training_job/pods/make_pod.h"
#include "operator/training_job/pods/pod_reader.h"
#include "operator/training_job/status/dropped_fields.h"

namespace grapevine::training_job {
namespace {

using nlohmann::json;

// Not 0, which would remove the pod's object while its processes may still run.
constexpr int kShortGraceSeconds = 1;

struct Outcome {
  absl::Status status;
  // The name belongs to someone else's pod (FailedPrecondition) or to one that is being deleted
  // (Aborted). If this is false, these codes have other causes, such as an untrusted server
  // certificate.
  bool name_taken = false;
};

Outcome CreatePod(controller::ApiClient& client, const api::TrainingJob& job,
                  const PodToCreate& pod, const WorkerLaunch& launch) {
  const absl::Status status = client.Create(kPods, MakeWorkerPod(job, pod, launch)).status();
  // A conflict within the server, such as two pods that change one quota. The name is free.
  if (absl::IsAborted(status)) return {absl::UnavailableError(status.message())};
  if (!absl::IsAlreadyExists(status)) return {status};
  // The pod is ours, created before a restart or not in the cache yet, or it is someone else's.
  const std::string name = PodName(job.metadata.name, pod);
  auto found = client.Get(kPods, job.metadata.name_space, name);
  if (!found.ok()) return {absl::IsNotFound(found.status()) ? status : found.status()};
  if (controller::ControllerUidOf(*found) == job.metadata.uid) return {};
  if (!api::MetadataOf(*found).deletion_timestamp.empty()) {
    // Usually a pod of an earlier job with this name.
    return {absl::AbortedError(fmt::format("another pod {} is still being deleted", name)), true};
  }
  return {absl::FailedPreconditionError(fmt::format("pod {} is not this job's", name)), true};
}

// The pods of one CreatePods, taken by its threads. They come first in batches of 1, 2, 4 and 8: a
// batch starts when the one before is complete, and is then tried as a whole. After that, each
// thread takes the next pod as soon as it is free.
class Creation {
 public:
  explicit Creation(size_t count) : outcomes_(count) {}

  // The next pod to make; nullopt when there is none left or one has failed.
  std::optional<size_t> Take() {
    MutexLock lock(mutex_);
    while (MayTake() && BeginsBatch() && under_way_ > 0) changed_.Wait(mutex_);
    if (!MayTake()) return std::nullopt;
    ++under_way_;
    return next_++;
  }

  void Note(size_t pod, const Outcome& outcome) {
    {
      MutexLock lock(mutex_);
      outcomes_[pod] = outcome;
      failed_ |= !outcome.status.ok() && !outcome.name_taken;
      --under_way_;
    }
    changed_.NotifyAll();
  }

  // The outcomes of the pods that were tried. REQUIRES: all threads are done.
  std::span<const Outcome> outcomes() {
    MutexLock lock(mutex_);
    return std::span(outcomes_).first(next_);
  }

 private:
  static constexpr size_t kInBatches = kMostAtOnce - 1;  // 1 + 2 + 4 + 8

  bool MayTake() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    const bool within_batch = next_ < kInBatches && !BeginsBatch();
    return next_ < outcomes_.size() && (!failed_ || within_batch);
  }
  bool BeginsBatch() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    return next_ <= kInBatches && std::has_single_bit(next_ + 1);
  }

  Mutex mutex_;
  CondVar changed_;
  std::vector<Outcome> outcomes_ ABSL_GUARDED_BY(mutex_);
  size_t next_ ABSL_GUARDED_BY(mutex_) = 0;
  size_t under_way_ ABSL_GUARDED_BY(mutex_) = 0;
  bool failed_ ABSL_GUARDED_BY(mutex_) = false;
};

absl::Status SetDeadline(controller::ApiClient& client, const std::string& name_space,
                         const std::string& pod, const json& metadata) {
  const json patch = {{"metadata", metadata},
                      {"spec", {{"activeDeadlineSeconds", kEndPodSeconds}}}};
  const absl::Status status = client.Patch(kPods, name_space, pod, patch).status();
  return absl::IsNotFound(status) ? absl::OkStatus() : status;
}

}  // namespace

const controller::Resource kTrainingJobs = {api::kGroup, api::kVersion, api::kTrainingJobPlural};
const controller::Resource kCommunicationGraphs = {api::kGroup, api::kVersion,
                                                   api::kCommunicationGraphPlural};
const controller::Resource kNodes = {"", "v1", "nodes", /*cluster_wide=*/true};

CreatedPods CreatePods(controller::ApiClient& client, const api::TrainingJob& job,
                       const std::vector<PodToCreate>& pods, const WorkerLaunch& launch) {
  Creation creation(pods.size());
  const auto work = [&] {
    while (const auto pod = creation.Take()) {
      creation.Note(*pod, CreatePod(client, job, pods[*pod], launch));
    }
  };
  std::vector<std::jthread> threads;
  for (size_t i = 1; i < std::min(pods.size(), kMostAtOnce); ++i) threads.emplace_back(work);
  work();
  threads.clear();
  CreatedPods created;
  absl::Status waits;
  const std::span<const Outcome> outcomes = creation.outcomes();
  for (size_t i = 0; i < outcomes.size(); ++i) {
    const auto& [status, name_taken] = outcomes[i];
    if (status.ok()) {
      created.made.push_back(pods[i]);
    } else if (name_taken && absl::IsFailedPrecondition(status)) {
      created.strangers.push_back(pods[i]);
    } else {
      (name_taken ? waits : created.status).Update(status);
    }
  }
  created.status.Update(waits);
  return created;
}

absl::Status DeletePod(controller::ApiClient& client, const std::string& name_space,
                       const PodToDelete& pod) {
  controller::DeleteOptions options{.uid = pod.uid};
  if (pod.short_grace) options.grace_period_seconds = kShortGraceSeconds;
  if (pod.at_once) options.grace_period_seconds = 0;
  const absl::Status status = client.Delete(kPods, name_space, pod.name, options);
  // Aborted: the name belongs to a pod with another uid, so the one to delete is gone.
  return absl::IsNotFound(status) || absl::IsAborted(status) ? absl::OkStatus() : status;
}

absl::Status PatchPod(controller::ApiClient& client, const std::string& name_space,
                      const PodToPatch& pod) {
  json patch = {{"metadata", pod.metadata}};
  patch["metadata"]["uid"] = pod.uid;
  const absl::Status status = client.Patch(kPods, name_space, pod.name, patch).status();
  return absl::IsNotFound(status) ? absl::OkStatus() : status;
}

absl::Status EndPod(controller::ApiClient& client, const std::string& name_space,
                    const PodToDelete& pod) {
  return SetDeadline(client, name_space, pod.name, {{"uid", pod.uid}});
}

absl::Status EndReplacedPod(controller::ApiClient& client, const std::string& name_space,
                            const PodToDelete& pod, api::WallTime now) {
  const json annotations = {{kReplacedAtAnnotation, api::FormatWallTime(now)}};
  return SetDeadline(client, name_space, pod.name,
                     {{"uid", pod.uid}, {"annotations", annotations}});
}

absl::StatusOr<std::vector<std::string>> WriteStatus(controller::ApiClient& client,
                                                     const controller::Object& job,
                                                     const api::TrainingJobStatus& status) {
  json object = *job;
  object["status"] = api::ToJson(status);
  const auto stored = client.UpdateStatus(kTrainingJobs, object);
  if (!stored.ok()) return stored.status();
  return DroppedFields(object["status"], api::Child(*stored, "status"), "status");
}

absl::Status WriteGraph(controller::ApiClient& client, const api::TrainingJob& job,
                        api::CommunicationGraph graph, const controller::Object& seen) {
  graph.metadata.name = job.metadata.name;
  graph.metadata.name_space = job.metadata.name_space;
  json object;
  if (seen) {
    object = *seen;
  } else {
    object = api::ToJson(graph);
    object["metadata"]["ownerReferences"] = json::array({OwnerReference(job)});
    auto created = client.Create(kCommunicationGraphs, object);
    if (absl::IsAlreadyExists(created.status())) {
      created = client.Get(kCommunicationGraphs, job.metadata.name_space, job.metadata.name);
    }
    if (!created.ok()) return created.status();
    object = *std::move(created);
    if (const std::string owner = controller::ControllerUidOf(object); owner != job.metadata.uid) {
      // Nobody else deletes one without an owner, as after `kubectl delete --cascade=orphan`.
      if (owner.empty()) {
        absl::Status deleted = client.Delete(kCommunicationGraphs, job.metadata.name_space,
                                             job.metadata.name, {.uid = controller::UidOf(object)});
        if (!deleted.ok()) return deleted;
      }
      return absl::AbortedError(
          "the CommunicationGraph still belongs to an earlier job of this name");
    }
  }
  object["status"] = api::ToJson(graph)["status"];
  absl::Status status = client.UpdateStatus(kCommunicationGraphs, object).status();
  if (!absl::IsAborted(status)) return status;
  // The cache is behind our own last write; nobody else writes this object.
  auto now = client.Get(kCommunicationGraphs, job.metadata.name_space, job.metadata.name);
  if (!now.ok()) return now.status();
  (*now)["status"] = object["status"];
  return client.UpdateStatus(kCommunicationGraphs, *now).status();
}

}  // namespace grapevine::training_job
