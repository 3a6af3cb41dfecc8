#pragma once

#include <optional>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "cli/files/run_folder.h"
#include "cli/nodes/credentials_folder.h"
#include "cli/nodes/head_state.h"

namespace grapevine::nodes {

// Stores a HeadState where no other user can read it. That is the run's folder, unless its file
// system ignores modes. Then the file there has no secrets, and the whole state is in the
// CredentialsFolder until the job ends. Immutable.
class HeadStateFile {
 public:
  HeadStateFile(files::RunFolder folder, CredentialsFolder home)
      : folder_(std::move(folder)), home_(std::move(home)) {}

  // As RunFolder::ReadHeadState.
  absl::StatusOr<std::optional<std::string>> Read() const;
  // Returns the file that has the secrets. Fails if neither folder can keep them private.
  absl::StatusOr<std::string> Write(const HeadState& state) const;
  // Removes the file in the CredentialsFolder.
  void Withdraw() const;

 private:
  std::string InHome() const;

  const files::RunFolder folder_;
  const CredentialsFolder home_;
};

}  // namespace grapevine::nodes
