#pragma once

#include <cstdint>
#include <string>

#include "api/labels.h"

namespace grapevine::api {

// The names by which workers and the coordinator identify each other in tokens and certificates.

// The audience of a worker's service-account token, so that no other server accepts it.
inline constexpr char kTopologyAudience[] = "grapevine.dev/topology";

// The DNS name in the coordinator's certificate, whatever address workers reach it at.
inline constexpr char kTopologyName[] = "topology.grapevine.dev";

// The URI in a member's certificate, in SPIFFE form. It has the job's uid, since a later job may
// have the same name.
inline std::string MemberUri(const std::string& name_space, const std::string& job_uid,
                             uint64_t member) {
  return std::string("spiffe://") + kGroup + "/ns/" + name_space + "/job/" + job_uid + "/member/" +
         std::to_string(member);
}

}  // namespace grapevine::api
