#pragma once

#include <functional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "api/member.h"
#include "api/topology.pb.h"

namespace grapevine::authority {

// The result of checking a worker's proof.
struct Verdict {
  // PermissionDenied and InvalidArgument refuse the worker for good, with their message; after any
  // other error it may try again.
  absl::Status status;
  std::string job_uid;  // of the job that it may join
  // Makes its certificate, once it has an id. Empty: members of its job have none.
  std::function<absl::StatusOr<topology::v1::Certificate>(api::MemberId)> certify;
};

// Checks `proof` for the pod that `registration` names, and calls `done` once, from any thread.
// Must not block.
using Judge =
    std::function<void(const topology::v1::Register& registration, const topology::v1::Proof& proof,
                       std::function<void(Verdict)> done)>;

}  // namespace grapevine::authority
