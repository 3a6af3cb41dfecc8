#include "operator/training_job/status/convergence.h"

#include "api/meeting.h"
#include "fmt/format.h"
#include "operator/training_job/status/job_events.h"

namespace grapevine::training_job {
namespace {

constexpr char kNotMet[] = "NotMet";
constexpr char kNoExchange[] = "NoExchange";
constexpr char kAllExchangesFailed[] =
    "all exchanges have failed: check the network between the workers";

}  // namespace

std::optional<ConvergenceWarning> CheckConvergence(const Observed& observed) {
  const coordinator::Snapshot& coordinator = observed.coordinator;
  const std::optional<api::Meeting>& meeting = coordinator.ending.meeting;
  const int64_t failed = coordinator.exchanges_completed == 0 ? coordinator.exchanges_failed : 0;
  if (meeting && !meeting->met()) {
    return ConvergenceWarning{
        kNotMet, fmt::format("{} had not completed the final average {:.0f} s after training "
                             "ended, so the final model may lack some workers' updates{}{}",
                             Names(meeting->apart), meeting->seconds, failed > 0 ? "; " : "",
                             failed > 0 ? kAllExchangesFailed : "")};
  }
  const api::Condition* was = api::FindCondition(observed.job.status.conditions, api::kModelsApart);
  const std::string before = was == nullptr ? "" : was->reason;
  if (was != nullptr && before == kNotMet && !meeting && !coordinator.leases_out) {
    return ConvergenceWarning{kNotMet, was->message};
  }
  const bool met_only_at_end = meeting && meeting->way == api::Meeting::Way::kTree && failed > 0;
  if (failed >= kFewestFailedExchanges) return ConvergenceWarning{kNoExchange, kAllExchangesFailed};
  if (was != nullptr && before == kNoExchange && coordinator.exchanges_completed == 0) {
    return ConvergenceWarning{kNoExchange, was->message};
  }
  if (met_only_at_end) {
    return ConvergenceWarning{kNoExchange,
                              "no exchange completed, so the models were averaged only at the end"};
  }
  return std::nullopt;
}

}  // namespace grapevine::training_job
