#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "api/member.h"

namespace grapevine::api {

struct FailurePolicy {
  int32_t max_restarts = 10;  // only failures count, not disruptions or scale-in
  bool reject_large_updates = true;
  // A worker that has work and makes no progress for so long is replaced; nullopt: never.
  std::optional<int32_t> stall_seconds;

  bool operator==(const FailurePolicy&) const = default;
};

// Why a worker is unhealthy. These are also the reasons of events.
inline constexpr char kNotFinite[] = "NotFinite";              // its weights or its state were not
inline constexpr char kUpdateRejected[] = "UpdateRejected";    // far larger than its earlier ones
inline constexpr char kUpdatesTooLarge[] = "UpdatesTooLarge";  // always far larger than others'
inline constexpr char kStalled[] = "Stalled";                  // it makes no progress

// What has become of an unhealthy worker.
inline constexpr char kSuspect[] = "Suspect";  // it gets no duties, such as that of the chief
inline constexpr char kRecovered[] = "Recovered";
inline constexpr char kReplaced[] = "Replaced";  // from the decision on; its pod may still exist
inline constexpr char kLeft[] = "Left";          // the job, while it was suspect

// Reason of an event and of conditions: all workers have updates that are too large or not finite.
inline constexpr char kDiverged[] = "Diverged";

// One problem of one worker.
struct UnhealthyWorker {
  MemberId member = 0;
  std::string pod;
  std::string node;  // empty: unknown
  std::string reason;
  std::string message;  // the cause, without the worker's name
  std::string state = kSuspect;

  bool operator==(const UnhealthyWorker&) const = default;
};

inline constexpr size_t kMostUnhealthyWorkers = 32;  // in a job's status

}  // namespace grapevine::api
