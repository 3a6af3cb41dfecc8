#pragma once

#include <cstdint>
#include <functional>
#include <set>
#include <string>

#include "worker/checkpoint/checkpoint.h"

namespace grapevine::checkpoint {

struct Found {
  std::string file;
  Manifest manifest;
  std::string skipped{};  // why a file that is named after more samples is not taken; empty: none
};

// The job's complete checkpoint with the most samples. That is a user's copy only if the job's own
// file is gone or unusable. Skips and logs broken, partial and foreign
// files, and those in `unreadable`, whose headers can be read but not their tensors.
//
// NotFound: the job has never completed a checkpoint. DataLoss: all of its checkpoints were
// skipped. Unavailable, after retries: the volume fails to list the folder or to read a file that
// may be the newest.
absl::StatusOr<Found> FindNewest(const std::string& path, const std::string& job_uid,
                                 const std::set<std::string>& unreadable = {});

// An error, with the cause, unless it is certain that the job has no checkpoint. It is
// IsReadDenied only if the folder may not be listed, and not if it has a file that may not be read.
absl::Status CheckNoneExists(const std::string& path, const std::string& job_uid);

// Keeps `keep` (at least 1) complete checkpoints of the job and deletes the others. Considers only
// files with the names that the job has given them, and no copies. Keeps
// `written`, the latest (empty: none was), and then those with the most samples. Also deletes
// temporary files that dead writers have left, and files of frozen tensors that no checkpoint
// refers to or is about to. Neither deletes nor counts what it cannot read, those in
// `unreadable`, nor those with more samples than `written`, which another worker may have just
// written. Before it deletes any, it calls `check` for those that it would keep besides `written`,
// and does not count the ones that fail. Deletes nothing if it cannot list the folder or read
// `written`, and no complete temporary file while there is no checkpoint.
void Retain(const std::string& path, const std::string& job_uid, int32_t keep,
            const std::string& written, const std::set<std::string>& unreadable = {},
            const std::function<absl::Status(const std::string& file)>& check = nullptr);

}  // namespace grapevine::checkpoint
