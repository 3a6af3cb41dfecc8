#pragma once

#include <functional>
#include <string>

#include "base/clock.h"
#include "operator/controller/api_client.h"
#include "operator/controller/object_store.h"
#include "operator/controller/reconciler.h"
#include "operator/coordinator/coordinator.h"
#include "operator/training_job/decide.h"
#include "operator/training_job/pods/make_pod.h"
#include "operator/training_job/view_reconciler.h"

namespace grapevine::training_job {

struct ReconcilerParts {
  controller::ApiClient* client = nullptr;
  const controller::ObjectStore* jobs =
      nullptr;  // caches of TrainingJobs, pods and CommunicationGraphs
  const controller::ObjectStore* pods = nullptr;
  const controller::ObjectStore* graphs = nullptr;
  // Returns the cache of nodes, or null while it is not filled yet. The function is empty if there
  // are no nodes.
  std::function<const controller::ObjectStore*()> nodes;
  coordinator::Coordinator* coordinator = nullptr;
  bool auxiliary_resources = false;  // create a disruption budget, a Service and a PodGroup
  std::string template_name_space;   // has PodTemplates for jobs of all namespaces; empty: none
  const Clock* clock = nullptr;
  std::function<api::WallTime()> wall;
  // Changes a job's spec for each decision, beyond what its resource may say; may be empty.
  std::function<void(api::TrainingJobSpec&)> mutate_spec;
  // Called after the status was written; may be empty.
  std::function<void(const controller::Request&, const JobEvent&)> on_event;
};

// Carries out for TrainingJobs what takes calls to the API server: looks up what the caches cannot
// tell, has the ViewReconciler observe, decide and publish, and then writes. Complete on its own:
// views() only keeps members from waiting while this one does. Borrows its parts, which must
// outlive it. Thread-safe; the controller ensures that no name is reconciled twice at once.
class TrainingJobReconciler final : public controller::Reconciler {
 public:
  TrainingJobReconciler(const ReconcilerParts& parts, const WorkerLaunch& launch);

  absl::StatusOr<controller::Result> Reconcile(const controller::Request& request) override;

  // For a controller of its own, which needs to hear of changes to pods and in the coordinator.
  ViewReconciler& views() { return views_; }

 private:
  absl::StatusOr<controller::Result> Refuse(const controller::Request& request,
                                            const controller::Object& object,
                                            const absl::Status& why);
  // Asks the API server what a decision needs and the caches cannot tell.
  void LookUp(api::TrainingJob job, JobMemory& memory);
  // Reads what an earlier leader recorded, and reserves the epochs and ids that this one may issue.
  // It asks the API server itself, since the cache may be out of date.
  absl::StatusOr<coordinator::JobRecord> TakeOver(const api::TrainingJob& job, JobMemory& memory);
  absl::StatusOr<controller::Result> Carry(ViewReconciler::Decided decided, JobMemory& memory);
  absl::Status ChangePods(const Observed& observed, Decision& decision, JobMemory& memory);
  // Ends a pod and keeps its log. False if the pod has to be deleted after all.
  bool EndInstead(const Observed& observed, const PodToDelete& pod, JobMemory& memory);
  // Puts the decision's new pods into the job's PodGroup, if it can have one.
  absl::Status JoinPodGroup(const Observed& observed, Decision& decision, JobMemory& memory);
  // Creates the decision's pods of one group. A quota may refuse them and allow those of another.
  absl::Status CreateGroup(const Observed& observed, const std::string& group, Decision& decision,
                           JobMemory& memory);
  absl::Status EnsureAuxiliaryResourcesIfChanged(const Observed& observed, const Decision& decision,
                                                 JobMemory& memory);
  absl::Status WriteGraphIfNew(const Observed& observed, Decision& decision, JobMemory& memory);
  absl::Status WriteStatusIfNew(const ViewReconciler::Decided& decided, JobMemory& memory);

  const ReconcilerParts parts_;
  const WorkerLaunch launch_;
  ViewReconciler views_;
};

}  // namespace grapevine::training_job
