#pragma once

namespace grapevine::api {

// How a worker's reason to leave begins if its script ended by an error; the error follows.
inline constexpr char kScriptFailed[] = "its script has failed: ";
// The reason if its script exited without an error that the package could see.
inline constexpr char kScriptEnded[] = "its script has ended";
inline constexpr char kScriptKilled[] = "its script was killed or has crashed";
// With Leave.script_left. The package ends the script, as after SIGTERM, so its exit status is no
// failure. After leave() the script runs on, and its exit status is its own.
inline constexpr char kScriptLeaves[] = "its script leaves the job";
inline constexpr char kScriptCalledLeave[] = "its script has called leave()";

// The reasons in Stop of a job whose training is complete. Its scripts exit with 0.
inline constexpr char kJobSucceeded[] = "the job has succeeded";
inline constexpr char kNoNewWorkers[] = "the job needs no new workers";
// Those of a job that has not come so far. Its scripts exit with 130, and with 143 for all others.
inline constexpr char kJobFailed[] = "the job has failed";
inline constexpr char kJobStops[] = "the job is being stopped";

}  // namespace grapevine::api
