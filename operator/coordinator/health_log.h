#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "api/worker_health.h"

namespace grapevine::coordinator {

// The problems that a job's workers have and had: one entry for each member and reason, oldest
// first. It does not know nodes. Thread-compatible.
class HealthLog {
 public:
  // Each of these returns true if it added an entry or changed one's state. An entry whose worker
  // is replaced or has left does not change again.

  // Also updates the message. `reason`: see api/worker_health.h.
  bool Suspect(api::MemberId member, const std::string& pod, std::string_view reason,
               std::string message);
  bool Recover(api::MemberId member, std::string_view reason);
  // Asks the operator to replace the member's pod.
  bool Replace(api::MemberId member, const std::string& pod, std::string_view reason,
               std::string message);
  bool Leave(api::MemberId member);

  // Whether it is suspect for any reason, or is to be replaced.
  bool IsSuspect(api::MemberId member) const;
  // Beyond kMostUnhealthyWorkers, the oldest entries that need no more action are dropped.
  const std::vector<api::UnhealthyWorker>& entries() const { return entries_; }

 private:
  bool Set(api::UnhealthyWorker entry);

  std::vector<api::UnhealthyWorker> entries_;
};

}  // namespace grapevine::coordinator
