#include "operator/coordinator/registration.h"

#include <utility>

#include "fmt/format.h"

namespace grapevine::coordinator {
namespace {

// Ids and epochs count up by one, so none that was issued is above this, and later ones do not
// overflow.
constexpr uint64_t kMostClaimed = uint64_t{1} << 62;
constexpr size_t kLongestAddress = 300;  // a host name and a port

}  // namespace

HubMessage RefusedMessage(std::string reason) {
  HubMessage message;
  message.mutable_refused()->set_reason(std::move(reason));
  return message;
}

HubMessage StopMessage(const std::string& reason) {
  HubMessage message;
  message.mutable_stop()->set_reason(reason);
  return message;
}

absl::Status CheckClaims(const topology::v1::Register& registration) {
  if (registration.address().size() > kLongestAddress) {
    return absl::InvalidArgumentError(
        fmt::format("register.address must have at most {} bytes, got {}", kLongestAddress,
                    registration.address().size()));
  }
  const std::pair<const char*, uint64_t> claims[] = {{"member", registration.member()},
                                                     {"view.epoch", registration.view().epoch()}};
  const auto refuse = [](const char* field, uint64_t claimed) {
    return absl::InvalidArgumentError(
        fmt::format("register.{} must be from 0 to {}, got {}", field, kMostClaimed, claimed));
  };
  for (const auto& [field, claimed] : claims) {
    if (claimed > kMostClaimed) return refuse(field, claimed);
  }
  for (const topology::v1::LeaseClaim& claim : registration.leases()) {
    if (claim.lease() > kMostClaimed) return refuse("leases", claim.lease());
  }
  return absl::OkStatus();
}

bool MayResume(const Registrant& member, const topology::v1::Register& registration,
               const std::string& job_uid) {
  if (member.awaited && !registration.has_built()) return false;  // a member has built its model
  return member.standing == Standing::kMember && registration.job_uid() == job_uid &&
         registration.pod() == member.rules.pod &&
         (registration.pod_uid() == member.pod_uid || member.awaited) &&
         registration.address() == member.address;
}

void SendAssign(Registrant& registrant, const topology::v1::Register& registration,
                const JobConfig& config, const std::string& unfrozen) {
  HubMessage message;
  topology::v1::Assign& assign = *message.mutable_assign();
  assign.set_member(registrant.id);
  assign.set_job_uid(config.uid);
  registrant.rules.lacks_checkpoints = registration.lacks_checkpoints();
  assign.set_spec_json(config.spec_json);
  assign.set_unfrozen(unfrozen);
  assign.set_replicas(static_cast<uint32_t>(config.replicas));
  Send(registrant, message);
}

void SendSpec(Registrant& registrant, const JobConfig& config) {
  HubMessage message;
  message.mutable_spec_changed()->set_spec_json(config.spec_json);
  Send(registrant, message);
}

}  // namespace grapevine::coordinator
