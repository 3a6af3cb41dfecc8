#pragma once

#include <map>
#include <string>
#include <vector>

#include "cli/nodes/machine.pb.h"
#include "operator/controller/api_client.h"

namespace grapevine::nodes {

namespace v1 = machine::v1;

// Keeps copies of a node's pods in an API server of its own, from which its kubelet runs them.
// So they keep running while the head is unreachable, and their status is reported later.
// Thread-compatible.
class PodMirror {
 public:
  // `local` must outlive it.
  explicit PodMirror(controller::ApiClient* local) : local_(local) {}

  // For the next call of Sync, without the key.
  v1::State Report() const;
  // Makes the pods that are new, ends the deleted ones gracefully, and kills those that the head no
  // longer has. Returns a line for each pod that has started, has failed or is invalid.
  std::vector<std::string> Follow(const v1::Orders& orders);

  // Asks all pods to end. From now on the head hears of no change, and new pods do not start: it
  // would take an ended pod for a failure, and replace it.
  void Leave();
  bool leaving() const { return leaving_; }

 private:
  nlohmann::json Pods() const;
  void Delete(const nlohmann::json& pod, int grace_seconds);

  controller::ApiClient* const local_;
  std::map<std::string, std::string> phases_;  // as the head has them, by uid
  bool leaving_ = false;
};

}  // namespace grapevine::nodes
