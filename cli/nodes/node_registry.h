#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/statusor.h"
#include "api/training_job.h"
#include "base/clock.h"
#include "base/mutex.h"
#include "cli/files/report.h"
#include "cli/nodes/machine.pb.h"
#include "cli/output/message_format.h"
#include "nlohmann/json.hpp"
#include "operator/controller/api_client.h"

namespace grapevine::nodes {

namespace v1 = machine::v1;

inline constexpr char kHeadNode[] = "local";  // the head's node name

struct NodeRegistryOptions {
  controller::ApiClient* client = nullptr;
  const Clock* clock = nullptr;
  api::TrainingJob job;
  std::function<void()> on_change;                    // called when a node was added or removed
  std::function<std::set<std::string>()> ready_pods;  // of the job's ready workers
  std::function<bool()> has_own_workers;              // whether the head has workers
};

// The nodes that have joined a head. The operator sees each as a worker group with the template of
// spec.workers, whose pods are bound to that node. So it creates and replaces these pods like any
// others. A node sees and reports only its own pods.
//
// A node is removed with its pods when it leaves, or has not called for kHeartbeatTimeout. While no
// other node has a ready worker, a silent node may have the only copy of the model, and is kept for
// kMaxOutage. Failures of a node's workers count against the job only if no other node has workers;
// otherwise the node is removed if they keep failing.
//
// Thread-safe.
class NodeRegistry {
 public:
  static constexpr Duration kHeartbeatTimeout = 30s;
  static constexpr Duration kMaxOutage = 3600s;
  static constexpr size_t kMaxNodes = 1000;
  static constexpr int kMaxWorkers = 1000;
  static constexpr int kMaxFailures = 3;  // in a row, each within kEarlyFailure of the pod's start
  static constexpr Duration kEarlyFailure = 600s;

  explicit NodeRegistry(NodeRegistryOptions options);

  // The calls of machine.proto, with its errors. `host` is where the call came from; `reachable`
  // is the result of connecting to the offer's port.
  absl::StatusOr<v1::Welcome> Join(const v1::Offer& offer, const std::string& host,
                                   const absl::Status& reachable);
  absl::StatusOr<v1::Orders> Sync(const v1::State& state);

  // Call this several times a second. `progress` and the chief's pod are sent to the nodes.
  void Tick(const output::Message& progress, const std::string& chief = "");
  // Sends `result` to the nodes, and rejects new ones from now on.
  void Finish(files::JobResult result);

  void AddGroups(api::TrainingJobSpec& spec) const;
  int workers() const;
  // True if only joined nodes have workers, and none of them can start the training. For that, a
  // node must accept connections, and must share the checkpoint folder if the job `has_checkpoint`.
  bool BlocksStart(bool has_checkpoint) const;
  // Whether a node has called within the last `time`.
  bool AnyActiveWithin(Duration time) const;
  // The messages since the last call.
  std::vector<output::Message> TakeMessages();

  // The nodes and their pods, for HeadState; null if there are none.
  nlohmann::json Save() const;
  // Grows when what Save returns has changed.
  int64_t revision() const;
  // REQUIRES: the job exists, and its operator has not started. May throw nlohmann's exceptions.
  void Restore(const nlohmann::json& saved);

 private:
  struct Node {
    std::string name;
    int workers = 0;
    bool reachable = true;
    bool saves = true;
    bool awaited = false;  // restored, and has not called yet
    Time last_call{};
    std::map<std::string, Time> started;  // when it got its pods, by uid
    int failures = 0;
  };
  using Nodes = std::map<std::string, Node>;  // by key

  absl::Status CheckOfferLocked(const v1::Offer& offer, const std::string& host,
                                const absl::Status& reachable) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  int WorkersLocked() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool IsAloneLocked() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool OthersHaveReadyWorkers(const Node& node) const;
  std::string FreeNameLocked(const std::string& wanted) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // FailedPrecondition if the node must be removed.
  absl::Status TakeStatusLocked(Node& node, const std::string& status, nlohmann::json& pod)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void DropLocked(Nodes::iterator node, const output::Message& message)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void RemoveOrphanedPodsLocked() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void AddMessageLocked(output::Message message) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Empty `node`: all pods of the job.
  nlohmann::json PodsOf(const std::string& node) const;
  void Remove(const nlohmann::json& pod) const;

  const NodeRegistryOptions options_;
  mutable Mutex mutex_;
  Nodes nodes_ ABSL_GUARDED_BY(mutex_);
  std::vector<output::Message> messages_ ABSL_GUARDED_BY(mutex_);
  output::Message progress_ ABSL_GUARDED_BY(mutex_);
  std::string chief_ ABSL_GUARDED_BY(mutex_);
  std::optional<files::JobResult> result_ ABSL_GUARDED_BY(mutex_);
  int64_t revision_ ABSL_GUARDED_BY(mutex_) = 0;
  Time last_tick_ ABSL_GUARDED_BY(mutex_);
  Time last_sweep_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grapevine::nodes
