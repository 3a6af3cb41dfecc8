#include "operator/authority/admission.h"

#include <utility>

#include "api/identity.h"
#include "api/labels.h"
#include "api/object_meta.h"
#include "api/validation.h"
#include "base/certificate.h"
#include "base/log.h"
#include "base/secret.h"
#include "fmt/format.h"

namespace grapevine::authority {
namespace {

using controller::ControllerUidOf;
using controller::kPods;
using controller::Object;
using controller::UidOf;

constexpr size_t kLongestName = 253;  // of any object of Kubernetes

}  // namespace

Admission::Admission(const AdmissionParts& parts) : parts_(parts) {
  if (parts.run_token.empty()) reviewer_.emplace(parts.client, parts.clock, api::kTopologyAudience);
}

void Admission::Judge(const topology::v1::Register& registration, const topology::v1::Proof& proof,
                      std::function<void(Verdict)> done) {
  for (const std::string* name : {&registration.namespace_(), &registration.job(),
                                  &registration.pod(), &registration.pod_uid()}) {
    if (name->size() > kLongestName) {
      return done({.status = absl::InvalidArgumentError("a name is too long")});
    }
  }
  if (proof.request().size() > kMaxPemBytes) {
    return done({.status = absl::InvalidArgumentError("its certificate request is too long")});
  }
  Claimed claimed{.job = {registration.namespace_(), registration.job()},
                  .pod = {.name_space = registration.namespace_(),
                          .pod = registration.pod(),
                          .pod_uid = registration.pod_uid()},
                  .request = proof.request()};
  const Object job = parts_.jobs->Get(claimed.job);
  if (!job) {
    // Not refused: after a restart of the operator, a worker may register before the cache has its
    // job.
    return done({.status = absl::UnavailableError("the job is not known")});
  }
  claimed.job_uid = UidOf(*job);
  const api::TrainingJobSpec spec = api::ParseTrainingJob(*job).job.spec;
  if (spec.exchange.encryption == api::Encryption::kNone) {
    return done({.status = absl::OkStatus(), .job_uid = claimed.job_uid});
  }
  if (!reviewer_) {
    // A stranger's words get into no log or event.
    const bool right = IsSameSecret(proof.token(), parts_.run_token);
    return done(right ? Admit(claimed, absl::OkStatus())
                      : Verdict{.status = absl::PermissionDeniedError("the token is wrong")});
  }
  PodClaim pod = claimed.pod;
  reviewer_->Review(proof.token(), std::move(pod),
                    [this, claimed = std::move(claimed), done = std::move(done)](
                        const absl::Status& token) { done(Admit(claimed, token)); });
}

Verdict Admission::Admit(const Claimed& claimed, const absl::Status& token) {
  absl::Status status = token;
  if (status.ok()) status = CheckOwner(claimed);
  if (status.ok()) status = CheckRequest(claimed.request);
  if (absl::IsPermissionDenied(status) || absl::IsInvalidArgument(status) ||
      absl::IsUnauthenticated(status)) {
    const std::string note =
        fmt::format("pod {} is refused: {}", claimed.pod.pod, std::string(status.message()));
    LogWarn("job {}/{}: {}", claimed.job.name_space, claimed.job.name, note);
    parts_.on_refused(claimed.job, note);
  }
  if (!status.ok()) return {.status = status};
  return {.status = absl::OkStatus(),
          .job_uid = claimed.job_uid,
          .certify = [this, claimed](api::MemberId member) { return Certify(claimed, member); }};
}

// The token has proved that the pod exists; this checks that the job owns it.
absl::Status Admission::CheckOwner(const Claimed& claimed) {
  const PodClaim& pod = claimed.pod;
  const auto is_owned = [&](const nlohmann::json& object) {
    return UidOf(object) == pod.pod_uid && ControllerUidOf(object) == claimed.job_uid;
  };
  const Object cached = parts_.pods->Get({pod.name_space, pod.pod});
  if (cached && is_owned(*cached)) return absl::OkStatus();
  const auto newest = parts_.client->Get(kPods, pod.name_space, pod.pod);
  if (!newest.ok() && !absl::IsNotFound(newest.status())) {
    return absl::UnavailableError("the API server could not tell which job owns the pod");
  }
  if (newest.ok() && is_owned(*newest)) return absl::OkStatus();
  if (newest.ok() && UidOf(*newest) == pod.pod_uid && ControllerUidOf(*newest).empty() &&
      api::MetadataOf(*newest).labels[api::kJobNameLabel] == claimed.job.name) {
    return absl::UnavailableError("the job does not own it yet");  // see pods/adoption.h
  }
  return absl::PermissionDeniedError(fmt::format("it does not belong to job {}", claimed.job.name));
}

absl::StatusOr<topology::v1::Certificate> Admission::Certify(const Claimed& claimed,
                                                             api::MemberId member) {
  auto made = parts_.authority->Certify(
      claimed.request, api::MemberUri(claimed.job.name_space, claimed.job_uid, member));
  if (!made.ok()) return made.status();
  topology::v1::Certificate certificate;
  certificate.set_certificate(std::move(made->certificate));
  certificate.set_trusted(std::move(made->trusted));
  // Members that registered together should not all renew together.
  const double spread = 1 - 0.2 * static_cast<double>(member % 64) / 64;
  certificate.set_renew_in_seconds(spread * ToSeconds(made->renew_in));
  return certificate;
}

}  // namespace grapevine::authority
