#pragma once

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "api/training_job.h"
#include "base/clock.h"
#include "nlohmann/json.hpp"
#include "operator/controller/api_client.h"

namespace grapevine::training_job {

extern const controller::Resource kVolumeClaims;

// A PersistentVolumeClaim in the pod template. All pods of the group share it. Other kinds of
// volumes belong to one pod each, or can be mounted anywhere.
struct SharedClaim {
  std::string name;
  bool read_only = false;  // how the template mounts it

  bool operator==(const SharedClaim&) const = default;
};
// At most kMostClaims, in the template's order. Pure.
std::vector<SharedClaim> ClaimsOf(const nlohmann::json& pod_template);
inline constexpr size_t kMostClaims = 16;

// How claims limit where a group's pods can run. Each field names the first such claim; empty for
// none.
struct ClaimLimits {
  std::string one_node;  // ReadWriteOnce
  std::string one_pod;   // ReadWriteOncePod
  std::string missing;   // does not exist, or cannot be read yet

  bool operator==(const ClaimLimits&) const = default;
};
// By the name of the worker group. A group whose template has no claims is left out.
using GroupLimits = std::map<std::string, ClaimLimits>;

// Adds the limits that `claim` sets. `object` is the claim as the API server has it. Pure.
void AddLimits(const SharedClaim& claim, const nlohmann::json& object, ClaimLimits& limits);

// The limits of one job's claims. Asks the server when the claims in the templates change, and
// every kClaimsWait while one is missing. A claim that the operator may not read sets no limit;
// then only the cluster's scheduler decides. Thread-compatible.
class ClaimReader {
 public:
  static constexpr Duration kClaimsWait = 2s;

  // Makes one API call for each claim, or none.
  const GroupLimits& Read(controller::ApiClient& client, const api::TrainingJob& job, Time now);

 private:
  std::vector<std::pair<std::string, SharedClaim>> claims_;  // with their groups, as last read
  std::optional<Time> again_;
  GroupLimits limits_;
};

}  // namespace grapevine::training_job
