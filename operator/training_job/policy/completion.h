#pragma once

#include <optional>
#include <string>
#include <vector>

#include "operator/coordinator/directives.h"
#include "operator/training_job/observed.h"
#include "operator/training_job/policy/failure_policy.h"

namespace grapevine::training_job {

// For the models to agree. It counts from when weights last moved (coordinator::Ending), so a job
// gets as much longer as its model needs on its links.
inline constexpr Duration kFinishLimit = 30s;
inline constexpr int32_t kMostFinalizeErrors = 3;
// For an evaluation, and for a finalize, which includes one. Both take far less with today's
// models, so no slow member is skipped; and one that hangs does not delay the job for too long. See
// EvaluationLimit.
inline constexpr Duration kEvaluationLimit = 600s;

struct Ending {
  bool succeeded = false;
  std::string reason;  // of the condition
  std::string message;
};

// How the job has ended, if it has. Pure.
std::optional<Ending> JudgeEnding(const Observed& observed, const Failures& failures);

// The job's final result; nullopt while there is none. A script reports it and then keeps running,
// to save files and print. If its pod then fails or is taken away, the result is void. Pure.
std::optional<api::ResultStatus> FinalResult(const Observed& observed);

// True if there is a result, but the script that reported it is still running.
bool ScriptRunsOn(const Observed& observed);

// True if the user asked to stop the job in an orderly way.
bool StopRequested(const Observed& observed);

// Takes a job through its end. Sends `finish` once the record says that the samples are used up
// (see coordinator/job_record.h) or the user asks to stop. Once the models agree, sends `idle` to
// all and `finalize` to one, which for a script is the chief. Adds to `directives`, which must
// already say who leaves; returns when to look again. REQUIRES: not ended. Pure.
std::optional<Duration> WindUp(const Observed& observed, coordinator::Directives& directives);

// At least twice as long as the last evaluation took. If a member did not answer in time, the time
// waited counts. So the limit doubles each time, and a job with slow evaluations still ends.
Duration EvaluationLimit(const coordinator::Snapshot& coordinator);

// Members whose streams are open, ascending.
std::vector<MemberId> ConnectedMembers(const coordinator::Snapshot& coordinator);

// The member to ask instead of one that has not answered for `limit` though it still reports: the
// next one in `connected` (ascending, not empty). nullopt if there is still time, or nobody else.
// Pure.
std::optional<MemberId> WhoInstead(const coordinator::Pending& pending, Duration limit,
                                   const std::vector<MemberId>& connected, Time now);

}  // namespace grapevine::training_job
