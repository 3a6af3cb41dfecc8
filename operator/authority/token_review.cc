#include "operator/authority/token_review.h"

#include <algorithm>

#include "api/object_fields.h"
#include "fmt/format.h"

namespace grapevine::authority {
namespace {

using api::Child;
using api::Text;
using nlohmann::json;

constexpr char kPodName[] = "authentication.kubernetes.io/pod-name";
constexpr char kPodUid[] = "authentication.kubernetes.io/pod-uid";

// The string in a list of exactly one; otherwise empty.
std::string OnlyText(const json& object, const char* key) {
  const json& list = Child(object, key);
  return list.is_array() && list.size() == 1 && list[0].is_string() ? list[0].get<std::string>()
                                                                    : "";
}

absl::Status Denied(const std::string& why) { return absl::PermissionDeniedError(why); }

}  // namespace

json TokenReviewOf(const std::string& token, const std::string& audience) {
  return {{"apiVersion", "authentication.k8s.io/v1"},
          {"kind", "TokenReview"},
          {"spec", {{"token", token}, {"audiences", {audience}}}}};
}

absl::Status CheckTokenReview(const json& answer, const std::string& audience,
                              const PodClaim& claim) {
  const json& status = Child(answer, "status");
  if (Child(status, "authenticated") != true) {
    return absl::UnauthenticatedError(
        fmt::format("its token has expired, or this cluster did not issue it for {}", audience));
  }
  const json& audiences = Child(status, "audiences");
  if (!audiences.is_array() ||
      std::find(audiences.begin(), audiences.end(), audience) == audiences.end()) {
    return Denied(fmt::format("its token is not for {}", audience));
  }
  const json& user = Child(status, "user");
  const std::string account = Text(user, "username");
  if (!account.starts_with(fmt::format("system:serviceaccount:{}:", claim.name_space))) {
    return Denied(
        fmt::format("its token belongs to {}, not to namespace {}", account, claim.name_space));
  }
  const json& extra = Child(user, "extra");
  const std::string pod = OnlyText(extra, kPodName);
  if (pod.empty()) {
    return Denied(fmt::format("its token belongs to {}, but is not bound to a pod", account));
  }
  if (pod != claim.pod || OnlyText(extra, kPodUid) != claim.pod_uid || claim.pod_uid.empty()) {
    return Denied(fmt::format("its token belongs to another pod, {}", pod));
  }
  return absl::OkStatus();
}

}  // namespace grapevine::authority
