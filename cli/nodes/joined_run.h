#pragma once

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "cli/nodes/join.h"
#include "cli/nodes/join_credentials.h"
#include "cli/nodes/machine.pb.h"
#include "cli/nodes/pod_setup.h"
#include "cli/nodes/run_client.h"

namespace grapevine::nodes {

// A run that has accepted this machine.
struct JoinedRun {
  std::unique_ptr<RunClient> client;
  machine::v1::Welcome welcome;
  std::string job;  // its name
  std::string log_folder;
  bool saves = false;  // this machine sees the run's checkpoints
  PodSetup pods;       // without the token
};

// Checks that the run and this machine fit each other, and joins it. Unavailable if it may work
// later; InvalidArgument says what the user has to change.
absl::StatusOr<JoinedRun> JoinRun(const JoinCredentials& credentials, const JoinOptions& options);

// True if another run answers at its address.
bool AnotherHeadListens(const JoinCredentials& credentials);

}  // namespace grapevine::nodes
