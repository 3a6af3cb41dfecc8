#pragma once

namespace grapevine::api {

// All names by which Grapevine's objects are found in an API server.

inline constexpr char kGroup[] = "grapevine.dev";
inline constexpr char kVersion[] = "v1alpha1";
inline constexpr char kApiVersion[] = "grapevine.dev/v1alpha1";

inline constexpr char kTrainingJobKind[] = "TrainingJob";
inline constexpr char kTrainingJobPlural[] = "trainingjobs";
inline constexpr char kCommunicationGraphKind[] = "CommunicationGraph";
inline constexpr char kCommunicationGraphPlural[] = "communicationgraphs";

// Labels of a worker pod. The UID in its controller reference says which job owns it, not these.
inline constexpr char kJobNameLabel[] = "grapevine.dev/job-name";
// Says which job a pod without a controller reference belongs to.
inline constexpr char kJobUidLabel[] = "grapevine.dev/job-uid";
// Only on pods of spec.workerGroups. Each group numbers its own slots.
inline constexpr char kWorkerGroupLabel[] = "grapevine.dev/worker-group";
inline constexpr char kSlotLabel[] = "grapevine.dev/slot";
inline constexpr char kIncarnationLabel[] = "grapevine.dev/incarnation";

// "true" on the pod of the operator that leads: the coordinator's Service selects by it.
inline constexpr char kLeaderLabel[] = "grapevine.dev/leader";

// On a TrainingJob: "true" asks for a graceful stop, with the final average and a last checkpoint.
inline constexpr char kStopRequestedAnnotation[] = "grapevine.dev/stop-requested";
// On a TrainingJob of `grapevine run`: the user has not set checkpoint.path.
inline constexpr char kDefaultCheckpointPathAnnotation[] = "grapevine.dev/default-checkpoint-path";
// On a TrainingJob of `grapevine run`: it ends early if all its scripts fail at their start.
inline constexpr char kEndIfStartFailsAnnotation[] = "grapevine.dev/end-if-start-fails";
// On a pod: the hash of the template that it was made from.
inline constexpr char kTemplateHashAnnotation[] = "grapevine.dev/template-hash";

// Defined by Kubernetes, read from a pod: the pod with the lower number is removed first.
inline constexpr char kPodDeletionCostAnnotation[] = "controller.kubernetes.io/pod-deletion-cost";
// The type of the pod condition that says that the cluster, not the program, ended the pod.
inline constexpr char kDisruptionTargetCondition[] = "DisruptionTarget";

// Kueue's labels on a job. Its pods get them too, and Kueue admits each pod separately.
inline constexpr char kQueueNameLabel[] = "kueue.x-k8s.io/queue-name";
inline constexpr char kQueuePriorityLabel[] = "kueue.x-k8s.io/priority-class";

}  // namespace grapevine::api
