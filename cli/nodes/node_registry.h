#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/statusor.h"
#include "api/training_job.h"
#include "base/clock.h"
#include "base/mutex.h"
#include "cli/nodes/machine.pb.h"
#include "nlohmann/json.hpp"
#include "operator/controller/api_client.h"

namespace grapevine::nodes {

namespace v1 = machine::v1;

inline constexpr char kHeadNode[] = "local";  // the node of the run's own pods

struct NodeRegistryOptions {
  controller::ApiClient* client = nullptr;
  const Clock* clock = nullptr;
  api::TrainingJob job;
  std::function<void()> on_change;                 // AddGroups now adds others
  std::function<std::set<std::string>()> members;  // their pods
  std::function<bool()> has_own_workers;           // the first machine
};

// The machines that have joined a run. For the operator each is a worker group with the template of
// spec.workers, whose pods are bound to it. So the operator makes and replaces their pods as all
// others, and their names tell the machine. A machine sees and reports only its own pods.
//
// A machine is dropped with its pods when it says that it is gone, or has been silent for
// kHeartbeatTimeout. While no other machine has a member, a silent one may have the only model, and
// stays for kMaxOutage. The failures of its workers only count against the job if it is the only
// machine with workers; otherwise it is sent away if they keep failing.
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

  explicit NodeRegistry(NodeRegistryOptions parts);

  // The calls of machine.proto, with its errors. `host` is where the call came from; `reachable`
  // says how a connection to the offer's port ended.
  absl::StatusOr<v1::Welcome> Join(const v1::Offer& offer, const std::string& host,
                                   const absl::Status& reachable);
  absl::StatusOr<v1::Orders> Sync(const v1::State& state);

  // Call this several times a second. `progress` and `ending` are passed on to the machines.
  void Tick(const std::string& progress, const std::string& ending);

  void AddGroups(api::TrainingJobSpec& spec) const;
  int places() const;
  // Why no machine's workers can be the first members; empty if some can, or there are none.
  // `saved`: the job has a checkpoint.
  std::string CanStartTraining(bool saved) const;
  // Whether a machine has called within the last `time`.
  bool AnyActiveWithin(Duration time) const;
  // What happened since the last call, a line each.
  std::vector<std::string> TakeNews();

  // The machines and their pods, for a run that resumes this one; null if there are none.
  nlohmann::json Save() const;
  // Grows when what Save returns has changed.
  int64_t revision() const;
  // REQUIRES: the job exists, and its operator has not started. May throw nlohmann's exceptions.
  void Restore(const nlohmann::json& saved);

 private:
  struct Machine {
    std::string name;
    int places = 0;
    bool reachable = true;
    bool saves = true;
    bool awaited = false;  // by a resumed run
    Time heard{};
    std::map<std::string, Time> started;  // when it got its pods, by uid
    int failures = 0;
  };
  using Machines = std::map<std::string, Machine>;  // by key

  absl::Status JudgeLocked(const v1::Offer& offer, const std::string& host,
                           const absl::Status& reachable) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool IsAloneLocked() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool OthersTrain(const Machine& machine) const;
  std::string FreeNameLocked(const std::string& wish) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // FailedPrecondition if the machine is to be sent away.
  absl::Status TakeStatusLocked(Machine& machine, const std::string& status, nlohmann::json& pod)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void DropLocked(Machines::iterator machine, const std::string& news)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void RemoveHomelessLocked() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void SayLocked(std::string news) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Empty `machine`: all pods of the job.
  nlohmann::json PodsOf(const std::string& machine) const;
  void Remove(const nlohmann::json& pod) const;

  const NodeRegistryOptions parts_;
  mutable Mutex mutex_;
  Machines machines_ ABSL_GUARDED_BY(mutex_);
  std::vector<std::string> news_ ABSL_GUARDED_BY(mutex_);
  std::string progress_ ABSL_GUARDED_BY(mutex_);
  std::string ending_ ABSL_GUARDED_BY(mutex_);
  int64_t revision_ ABSL_GUARDED_BY(mutex_) = 0;
  Time turned_ ABSL_GUARDED_BY(mutex_);
  Time swept_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grapevine::nodes
