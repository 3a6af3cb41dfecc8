#pragma once

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "api/machine.pb.h"
#include "operator/assembly/join.h"
#include "operator/assembly/pod_setup.h"
#include "operator/grpc/run_client.h"
#include "operator/machines/invitation.h"

namespace grapevine::assembly {

// A run that has accepted this machine.
struct JoinedRun {
  std::unique_ptr<grpc_service::RunClient> client;
  machine::v1::Welcome welcome;
  std::string job;  // its name
  std::string log_folder;
  bool saves = false;  // this machine sees the run's checkpoints
  PodSetup pods;       // without the token
};

// Checks that the run and this machine fit each other, and joins it. Unavailable if it may work
// later; InvalidArgument says what the user has to change.
absl::StatusOr<JoinedRun> JoinRun(const machines::Invitation& invitation,
                                  const JoinOptions& options);

// True if another run answers at its address.
bool AnotherRunListens(const machines::Invitation& invitation);

}  // namespace grapevine::assembly
