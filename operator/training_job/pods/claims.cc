#include "operator/training_job/pods/claims.h"

#include <algorithm>

#include "api/object_fields.h"

namespace grapevine::training_job {
namespace {

using nlohmann::json;

bool Has(const json& modes, const char* mode) {
  return std::any_of(modes.begin(), modes.end(), [&](const json& each) { return each == mode; });
}

}  // namespace

const controller::Resource kVolumeClaims = {"", "v1", "persistentvolumeclaims"};

std::vector<SharedClaim> ClaimsOf(const json& pod_template) {
  std::vector<SharedClaim> claims;
  for (const json& volume : api::Child(api::Child(pod_template, "spec"), "volumes")) {
    const json& source = api::Child(volume, "persistentVolumeClaim");
    SharedClaim claim{api::Text(source, "claimName"), api::Child(source, "readOnly") == true};
    if (!claim.name.empty() && claims.size() < kMostClaims) claims.push_back(std::move(claim));
  }
  return claims;
}

void AddLimits(const SharedClaim& claim, const json& object, ClaimLimits& limits) {
  const json& wanted = api::Child(api::Child(object, "spec"), "accessModes");
  const json& bound = api::Child(api::Child(object, "status"), "accessModes");
  // The bound volume may allow more than the claim asked for.
  const json& modes = bound.empty() ? wanted : bound;
  const auto limit = [&](std::string& first) {
    if (first.empty()) first = claim.name;
  };
  if (Has(wanted, "ReadWriteOncePod")) return limit(limits.one_pod);
  if (!Has(modes, "ReadWriteOnce") || Has(modes, "ReadWriteMany")) return;
  if (!claim.read_only || !Has(modes, "ReadOnlyMany")) limit(limits.one_node);
}

const GroupLimits& ClaimReader::Read(controller::ApiClient& client, const api::TrainingJob& job,
                                     Time now) {
  decltype(claims_) claims;
  for (const api::WorkerGroup& group : api::GroupsOf(job.spec)) {
    if (group.replicas == 0) continue;
    for (SharedClaim& claim : ClaimsOf(group.pod_template)) {
      claims.emplace_back(group.name, std::move(claim));
    }
  }
  if (claims == claims_ && (!again_ || now < *again_)) return limits_;
  claims_ = std::move(claims);
  again_.reset();
  limits_ = {};
  for (const auto& [group, claim] : claims_) {
    ClaimLimits& limits = limits_[group];
    const auto found = client.Get(kVolumeClaims, job.metadata.name_space, claim.name);
    if (found.ok()) {
      AddLimits(claim, *found, limits);
    } else if (!absl::IsPermissionDenied(found.status())) {
      again_ = now + kClaimsWait;
      if (limits.missing.empty()) limits.missing = claim.name;
    }
  }
  return limits_;
}

}  // namespace grapevine::training_job
