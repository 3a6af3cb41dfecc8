#pragma once

#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "base/clock.h"

namespace grapevine::controller {

struct Request {
  std::string name_space;
  std::string name;

  auto operator<=>(const Request&) const = default;
};

struct Result {
  std::optional<Duration> requeue_after;  // nullopt: not before something changes
};

// Makes the world match one object, given only its name. Level-based: a call does not say what
// changed, and may stand for several changes, so it must read everything again. A name is never
// reconciled twice at once. An error is retried with backoff, unless it is InvalidArgument or
// FailedPrecondition, which a retry cannot fix. Thread-safe.
class Reconciler {
 public:
  virtual ~Reconciler() = default;
  virtual absl::StatusOr<Result> Reconcile(const Request& request) = 0;
};

}  // namespace grapevine::controller
