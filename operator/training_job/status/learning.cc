#include "operator/training_job/status/learning.h"

#include <algorithm>
#include <cmath>
#include <limits>

#include "fmt/format.h"

namespace grapevine::training_job {
namespace {

constexpr double kGuessingShare = 0.98;
constexpr double kMostByGuessing = 1.5;  // times as many right answers as by chance
// Times the loss of guessing. Overconfidence does not cost that much.
constexpr double kDivergedFactor = 10;
constexpr char kRemedies[] =
    "training has diverged or makes no progress; a lower learningRate, a number for "
    "maxGradientNorm, learningRateScaling Sqrt or a longer warm-up may help";
constexpr char kFinalLossNotFinite[] =
    "training has diverged: the final loss is not a finite number";
constexpr char kEndedGuessing[] =
    "training has diverged: updates were too large or not finite, and the final model is no better "
    "than guessing; try a lower learningRate, a number for maxGradientNorm or a longer warm-up";
constexpr double kEarlyShare = 0.25;  // of the job's samples
constexpr char kRampRemedy[] = "; if the script has no warm-up, set script.learningRateRamp=true";

bool PatienceIsOver(const Observed& observed) {
  const coordinator::Snapshot& coordinator = observed.coordinator;
  if (!coordinator.guessing_for) return false;
  const int64_t samples = *coordinator.guessing_for;
  const int64_t members = std::max<int64_t>(1, static_cast<int64_t>(coordinator.graph->size()));
  return samples >= kGraceSteps * members * observed.job.spec.training.batch_size &&
         static_cast<double>(samples) >=
             kGraceShare * static_cast<double>(coordinator.samples_total);
}

bool IsFromEarlierLeader(const Observed& observed, const api::Condition& condition) {
  const std::optional<Time>& taken_over_at = observed.coordinator.taken_over_at;
  const auto since = api::ParseWallTime(condition.last_transition_time);
  return taken_over_at && since && observed.wall - *since >= observed.now - *taken_over_at;
}

bool RampMayHelp(const Observed& observed) {
  const api::TrainingJobSpec& spec = observed.job.spec;
  const coordinator::Snapshot& coordinator = observed.coordinator;
  return spec.scripted && !spec.script.learning_rate_ramp.value_or(false) &&
         spec.script.learning_rate_scaling != api::LearningRateScaling::kNone &&
         coordinator.graph->size() > 1 &&
         static_cast<double>(coordinator.samples) <=
             kEarlyShare * static_cast<double>(coordinator.samples_total);
}

// Whether the training itself has shown signs of divergence. A script's large updates may be meant.
bool HadBadUpdates(const Observed& observed) {
  const auto is_sign = [&](const api::UnhealthyWorker& worker) {
    return worker.reason == api::kNotFinite ||
           (worker.reason == api::kUpdateRejected && !observed.job.spec.scripted);
  };
  return !observed.coordinator.diverged.empty() ||
         api::IsTrue(observed.job.status.conditions, api::kDiverged) ||
         std::ranges::any_of(observed.coordinator.unhealthy, is_sign) ||
         std::ranges::any_of(observed.job.status.unhealthy_workers, is_sign);
}

// Of a built-in model; false while it has no result.
bool FinalModelGuesses(const Observed& observed) {
  const coordinator::Snapshot& coordinator = observed.coordinator;
  const auto& result = coordinator.ending.final_result;
  if (!result || !result->error.empty()) return false;
  if (!result->loss || !std::isfinite(*result->loss)) return true;
  // An overconfident model has the loss of guessing too, but it is right more often.
  const int32_t classes = api::ClassesOf(observed.job.spec.training.dataset);
  const bool guesses = result->accuracy.value_or(0) * classes < kMostByGuessing;
  const double factor = coordinator.guessing_for || guesses ? 1 : kDivergedFactor;
  return *result->loss >= factor * GuessingLoss(observed.job.spec);
}

}  // namespace

double GuessingLoss(const api::TrainingJobSpec& spec) {
  const int32_t classes = spec.scripted ? 0 : api::ClassesOf(spec.training.dataset);
  if (classes == 0) return std::numeric_limits<double>::infinity();  // only workers can tell
  return kGuessingShare * std::log(classes);
}

std::optional<std::string> JudgeLearning(const Observed& observed) {
  if (observed.job.spec.scripted) return std::nullopt;
  const auto& result = observed.coordinator.ending.final_result;
  if (result && result->error.empty() && (!result->loss || !std::isfinite(*result->loss))) {
    return fmt::format("the final loss is not a finite number: {}", kRemedies);
  }
  if (!PatienceIsOver(observed) && !FinalModelGuesses(observed)) return std::nullopt;
  const int32_t classes = api::ClassesOf(observed.job.spec.training.dataset);
  return fmt::format("the loss is no better than guessing among {} classes ({:.2f}): {}", classes,
                     std::log(classes), kRemedies);
}

std::optional<std::string> FindDivergence(const Observed& observed, bool over) {
  const auto& result = observed.coordinator.ending.final_result;
  if (result && HadBadUpdates(observed)) {
    if (result->loss && !std::isfinite(*result->loss)) return kFinalLossNotFinite;
    if (!observed.job.spec.scripted && FinalModelGuesses(observed)) return kEndedGuessing;
  }
  const api::Condition* was = api::FindCondition(observed.job.status.conditions, api::kDiverged);
  if (was != nullptr && was->message == kFinalLossNotFinite) {
    // status.result cannot hold such a loss, so a new leader knows it only from the condition.
    if (!result && observed.job.status.result) return was->message;
    was = nullptr;  // that result is void
  }
  const std::string& cause = observed.coordinator.diverged;
  if (was != nullptr && (cause.empty() ? IsFromEarlierLeader(observed, *was) : !over)) {
    return was->message;
  }
  if (cause.empty()) return std::nullopt;
  const bool names_ramp =
      was != nullptr ? was->message.ends_with(kRampRemedy) : RampMayHelp(observed);
  return "training has diverged: " + cause + (names_ramp ? kRampRemedy : "");
}

bool HasEndedDiverged(const Observed& observed) {
  const std::optional<std::string> cause = FindDivergence(observed, /*over=*/true);
  return cause == kFinalLossNotFinite || cause == kEndedGuessing;
}

}  // namespace grapevine::training_job
