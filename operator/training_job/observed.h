#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "api/member.h"
#include "api/training_job.h"
#include "base/clock.h"
#include "operator/controller/reconciler.h"
#include "operator/coordinator/snapshot.h"
#include "operator/training_job/pods/claims.h"
#include "operator/training_job/pods/named_templates.h"
#include "operator/training_job/pods/node_timeout.h"

namespace grapevine::training_job {

using api::MemberId;

// A worker group's name, empty for spec.workers, and a slot of that group.
using GroupSlot = std::pair<std::string, int32_t>;

// Why a pod does not start, as Kubernetes reports it.
struct PodProblem {
  std::string reason;  // ImagePullBackOff, Unschedulable, OutOfcpu...; empty: it may start
  std::string message;

  bool operator==(const PodProblem&) const = default;
};

// The API server refuses a group's pods; none is made for a while: see CreationPause.
struct Refusal {
  std::string reason;  // QuotaExceeded | PodRefused
  std::string message;
  Duration left{};
};

// A worker pod as the policies need it.
struct WorkerPod {
  enum class State : uint8_t {
    kPending,  // created, or not started yet
    kRunning,
    kTerminating,  // is being deleted, or is replaced and has not ended yet
    kReplaced,     // has ended after its replacement, and is only kept for its log
    kSucceeded,
    kFailed,
  };
  // Whether the pod is lost with its node: see lost_nodes.h.
  enum class Loss : uint8_t {
    kNone,
    kUnreachable,  // its kubelet may come back and carry out a deletion
    kGone,
  };

  // Whether its script has exited with another status than 0 only because its worker has left or
  // the job was stopped. The state is then kSucceeded: see MarkScriptEnds.
  enum class Excuse : uint8_t {
    kNone,
    kKnown,     // to this leader
    kRecorded,  // by kEndedInOrderAnnotation
  };

  std::string name;
  std::string uid;    // empty: created by us a moment ago, the cache does not show it yet
  std::string group;  // empty: of spec.workers
  int32_t slot = 0;
  int32_t incarnation = 0;
  State state = State::kPending;  // of the worker: other containers may still run, or fail
  bool assigned = false;          // to a node
  bool ready = false;             // by its kubelet, and not starting
  bool starting = false;          // see kStartingLabel
  bool lingers = false;           // the worker has ended, another container has not
  bool disrupted = false;         // the cluster took or refused it, or its node is lost
  bool killed = false;            // by SIGKILL, or by its kubelet for exceeding a limit
  bool avoids_nodes = false;      // see node_preference.h
  bool queued = false;            // Kueue admits it
  int64_t deletion_cost = 0;
  std::string created;                         // RFC 3339
  std::optional<api::WallTime> running_since;  // of the worker's container, while it runs
  std::string template_hash;
  std::string pod_group;  // the PodGroup that it names; empty: none
  std::string finished;   // RFC 3339; empty until then, or if unknown
  uint64_t version = 0;   // its resourceVersion: orders pods that finished in the same second
  // Why it ended, in words, without details that differ between pods (times, members): "exit code
  // 1: loss not finite". Empty until then, and if it succeeded.
  std::string cause;
  Excuse excuse = Excuse::kNone;

  PodProblem problem;  // of one that is pending, or that a kubelet refused
  std::string node;    // empty: none yet
  NodeTimeouts node_timeouts;
  Loss loss = Loss::kNone;
  std::optional<Duration> lost_in;  // time until it is lost, unless its node comes back
  // When the operator told the kubelet to end it; only until it has ended or is being deleted.
  std::optional<api::WallTime> ending_since;

  GroupSlot group_slot() const { return {group, slot}; }
  // Neither finished nor being deleted, nor lost.
  bool active() const { return loss == Loss::kNone && unended(); }
  bool lost() const { return loss != Loss::kNone && unended(); }
  bool unended() const { return state == State::kPending || state == State::kRunning; }
  // By a kubelet: none of its containers has run.
  bool refused() const { return state == State::kFailed && !problem.reason.empty(); }
  bool finished_by_itself() const { return state == State::kSucceeded || state == State::kFailed; }
};

// Pods with the job's label but no controller: see adoption.h.
struct Orphans {
  struct Refused {
    std::string pod;
    std::string uid;
    std::string why;  // "not its uid"
  };
  std::vector<std::string> adopted;  // just now, by name
  std::vector<WorkerPod> ours;       // the job's, though the cache does not show it yet
  std::vector<Refused> refused;
};

// All that a decision may know. Plain values, read anew for each decision.
struct Observed {
  api::TrainingJob job;
  std::vector<WorkerPod> pods;  // the job's own, by group, slot and incarnation
  int32_t disrupted = 0;        // pods that the cluster took, so far: see DisruptionTally
  std::map<std::string, Refusal> refusals;  // by group
  GroupLimits claims;                       // of its pods; only read if there may be several
  TemplateProblems template_problems;
  // By slot, the lowest incarnation that may be created: someone else's pods have the names below
  // it.
  std::map<GroupSlot, int32_t> first_free;
  // When a pod that avoids nodes was first seen to be unschedulable; until a pod of its slot has a
  // node.
  std::map<GroupSlot, Time> unschedulable_since;
  Orphans orphans;
  coordinator::Snapshot coordinator;
  Time now{};
  api::WallTime wall{};
  std::optional<controller::Request> gives_way_to;  // the job with the reservation: see GangQueue

  // The job is to save its model and have no pods.
  bool pausing() const { return job.spec.suspend || gives_way_to; }
};

}  // namespace grapevine::training_job
