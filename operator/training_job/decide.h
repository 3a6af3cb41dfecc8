#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "api/communication_graph.h"
#include "api/training_job.h"
#include "nlohmann/json.hpp"
#include "operator/coordinator/directives.h"
#include "operator/training_job/observed.h"

namespace grapevine::training_job {

struct PodToCreate {
  int32_t slot = 0;
  int32_t incarnation = 0;
  std::string group;  // empty: of spec.workers
  // A claim that only one node can mount: place the pod beside the job's other pods that have it.
  std::string one_node_claim;
  std::string pod_group;                // set once the PodGroup exists; empty: none
  std::set<std::string> avoided_nodes;  // prefer other nodes: workers were unhealthy on these
};

struct PodToDelete {
  std::string name;
  std::string uid;  // precondition
  std::string reason;
  bool at_once = false;      // without a grace period, since its node is gone
  bool no_event = false;     // without an event
  bool short_grace = false;  // its worker may ignore SIGTERM, and has nothing to save
  bool keep_log = false;     // if its log would go with it, only end it: see EndReplacedPod
};

struct PodToPatch {
  std::string name;
  std::string uid;          // precondition
  nlohmann::json metadata;  // a merge patch
};

struct JobEvent {
  bool warning = false;
  std::string reason;  // CamelCase
  std::string note;
};

// What to do, and why. Nothing in it has happened yet.
struct Decision {
  std::vector<PodToCreate> create;
  std::vector<PodToDelete> remove;
  std::vector<PodToDelete> end;  // end their containers; keep the pods for logs and counts
  std::vector<PodToPatch> patch;
  coordinator::Directives directives;
  bool repair_graph = false;  // call graph::Repair once this is published
  api::TrainingJobStatus status;
  std::vector<JobEvent> events;  // to be sent once the status is written
  bool delete_job = false;       // ttlSecondsAfterFinished is over
  std::optional<Duration> requeue_after;
  std::optional<Duration> members_again;  // the same, only for who is a member
  std::string reason;                     // one line for the log; empty when nothing changes
};

// Decides what a job needs next. Pure: the same observation gives the same decision. This includes
// the graph, whose random choices are seeded with the job's uid and the graph version. Each policy
// has its own file in policy/, except membership (operator/membership).
Decision Decide(const Observed& observed);

}  // namespace grapevine::training_job
