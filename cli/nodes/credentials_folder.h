#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "cli/nodes/join_credentials.h"

namespace grapevine::nodes {

// A head that has written its credentials. It may have crashed since.
struct PublishedHead {
  std::string uid;  // of its job
  JoinCredentials credentials;

  bool operator==(const PublishedHead&) const = default;
};

// ~/.grapevine, where heads write their credentials for nodes that share the home folder. A head
// has one file for each of its keys: its working folder, its Slurm jobs and its Slurm step. Several
// heads may have the same key. Immutable.
class CredentialsFolder {
 public:
  // `home` is empty for a user without one.
  explicit CredentialsFolder(std::string home) : home_(std::move(home)) {}
  static CredentialsFolder OfThisUser();

  std::string path() const { return home_ + "/.grapevine"; }
  // Creates the folder if it is missing, closes it to other users, and returns its path.
  absl::StatusOr<std::string> Create() const;
  // Returns the file, which has the text of ToArguments. PermissionDenied if others could read it.
  absl::StatusOr<std::string> Publish(const PublishedHead& head, std::string_view key) const;
  // Removes the head's files under all keys.
  void Withdraw(const PublishedHead& head) const;

  // These return the latest credentials of each job, the newest first.
  std::vector<PublishedHead> FindByKey(std::string_view key) const;
  // `id`: a job's UID, or the id of a Slurm job in which its head runs or has run.
  std::vector<PublishedHead> FindByRun(std::string_view id) const;

 private:
  struct Entry;

  std::vector<Entry> List() const;
  std::vector<PublishedHead> Find(std::string_view key, std::string_view uid) const;

  const std::string home_;
};

std::string KeyOfSlurmJob(std::string_view id);

// The only one of `heads` that passes `check`, which is called for all of them in parallel.
// InvalidArgument lists the heads if several pass. Unavailable, with the error of the first, if
// none does. REQUIRES: `heads` is not empty.
absl::StatusOr<PublishedHead> ChooseHead(
    const std::vector<PublishedHead>& heads,
    const std::function<absl::Status(const JoinCredentials&)>& check);

}  // namespace grapevine::nodes
