#pragma once

namespace grapevine::api {

// How a worker's reason to leave begins if its script ended by an error; the error follows.
inline constexpr char kScriptFailed[] = "its script has failed: ";
// The reason if its script exited without an error that the package could see.
inline constexpr char kScriptEnded[] = "its script has ended";
inline constexpr char kScriptKilled[] = "its script was killed or has crashed";

}  // namespace grapevine::api
