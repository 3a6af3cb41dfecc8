#pragma once

#include <optional>
#include <string>

#include "absl/status/status.h"
#include "base/clock.h"
#include "nlohmann/json.hpp"

namespace grapevine::controller {

// The Status object with which an API server refused a call, for callers that need more than the
// code of an absl::Status.
struct ApiError {
  int http_status = 0;
  std::string reason;   // AlreadyExists, Expired, Forbidden...; empty if it gave none
  std::string message;  // the server's
  std::optional<Duration> retry_after;
  nlohmann::json details;  // of the Status: name, kind, causes; null for none

  bool operator==(const ApiError&) const = default;
};

// Converts `error` to a status. ApiClient lists the codes; the message is the server's; the rest is
// attached as a payload. Pure.
absl::Status ToStatus(const ApiError& error);

// The error that ToStatus attached; nullopt if no server sent this status.
std::optional<ApiError> ApiErrorOf(const absl::Status& status);

// True if a quota is exceeded: a 403, but one that may succeed later.
bool IsQuota(const ApiError& error);

// True if the caller lacks a right. Other 403s come from admission: Pod Security refuses the pod,
// or the namespace is being deleted.
bool LacksRight(const ApiError& error);

}  // namespace grapevine::controller
