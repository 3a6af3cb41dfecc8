#pragma once

namespace grapevine::api {

// How a worker's reason to leave begins if its script ended by an error; the error follows.
inline constexpr char kScriptFailed[] = "its script has failed: ";

}  // namespace grapevine::api
