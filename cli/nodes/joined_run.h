#pragma once

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "cli/files/run_folder.h"
#include "cli/nodes/join.h"
#include "cli/nodes/join_credentials.h"
#include "cli/nodes/machine.pb.h"
#include "cli/nodes/pod_setup.h"
#include "cli/nodes/run_client.h"

namespace grapevine::nodes {

// A job whose head has accepted this node.
struct JoinedRun {
  std::unique_ptr<RunClient> client;
  machine::v1::Welcome welcome;
  std::string job;          // its name
  files::RunFolder folder;  // on this node
  bool saves = false;       // this node sees the head's checkpoints
  PodSetup pods;            // without the token
};

// Checks that this node matches the head, and joins the job. Unavailable if it may work later;
// InvalidArgument says what the user has to change.
absl::StatusOr<JoinedRun> JoinRun(const JoinCredentials& credentials, const JoinOptions& options);

// Ok if the head that these credentials belong to answers at their address.
absl::Status CheckHeadAnswers(const JoinCredentials& credentials);

// True if the head of another job answers at the address.
bool AnotherHeadListens(const JoinCredentials& credentials);

}  // namespace grapevine::nodes
