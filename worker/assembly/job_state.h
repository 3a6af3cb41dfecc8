#pragma once

#include <functional>
#include <optional>
#include <set>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "api/batch_range.h"
#include "api/topology.pb.h"
#include "worker/assembly/job_parts.h"
#include "worker/checkpoint/retention.h"

namespace grapevine::worker {

// Loads a job's weights, other than from a donor, and writes its checkpoints.

// Finds the checkpoint to announce; `found` gets the errors of checkpoint::FindNewest. If it is of
// another model, returns that as the reason why the job cannot run: any other start would lose the
// job's progress.
std::optional<Unfit> FindCheckpoint(const JobParts& job, const std::set<std::string>& unreadable,
                                    absl::StatusOr<checkpoint::Found>& found);

// The checkpoint as it is announced to the coordinator.
topology::v1::Checkpoint Describe(const checkpoint::Found& found);

api::Batching BatchingOf(const topology::v1::Batching& batching);

// The next four take as long as the volume does, so only tasks call them.

// Calls `done` at once or, if a script has to load the state, from another thread. Unavailable if
// the volume keeps failing. REQUIRES: nobody trains.
void LoadCheckpoint(const std::string& path, JobParts& job, std::function<void(absl::Status)> done);
// Likewise, but takes only the weights of any job's checkpoint, or without a `path` those of the
// seed.
void LoadSeed(const std::string& path, JobParts& job, std::function<void(absl::Status)> done);

// Writes a checkpoint of what is in memory. Returns the errors of checkpoint::Write. `script_state`
// is read only if a script trains.
absl::Status WriteCheckpoint(JobParts& job, const std::string& path,
                             const topology::v1::JobProgress& progress,
                             const absl::StatusOr<script::SavedState>& script_state);

// See checkpoint::Retain. Once `gives_way` is true, it reads no more and keeps the rest.
void DeleteOldCheckpoints(JobParts& job, const std::string& written,
                          const std::set<std::string>& unreadable,
                          const std::function<bool()>& gives_way);

// Lets other workers copy a script's final state, which this one could not write.
topology::v1::OfferedState OfferFinalState(JobParts& job, const gossip::SharedBytes& state);

// Copies the state that the request's source offers. `done` may be called on any thread.
void CopyFinalState(const std::shared_ptr<JobParts>& job,
                    const topology::v1::WriteCheckpoint& request, script::ScriptStates::Saved done);

}  // namespace grapevine::worker
