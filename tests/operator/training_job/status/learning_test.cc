#include "operator/training_job/status/learning.h"

#include <cmath>
#include <limits>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "operator/training_job/policy/completion.h"
#include "operator/training_job/status/job_status.h"

namespace grapevine::training_job {
namespace {

using ::testing::Contains;
using ::testing::Field;
using ::testing::HasSubstr;

constexpr double kNotANumber = std::numeric_limits<double>::quiet_NaN();

// Of two members with batches of 10: 100 steps of each are 2,000 samples, and 5 % of the job are
// 5,000.
Observed TrainingPair(std::optional<int64_t> guessing_for, int64_t samples) {
  Observed observed;
  observed.job.metadata.name = "job";
  observed.job.spec.training.batch_size = 10;
  observed.coordinator.graph = std::make_shared<const graph::Graph>(
      *graph::Graph::MakeComplete({{1, api::Side::kActive}, {2, api::Side::kPassive}}));
  observed.coordinator.training_since = Time(1s);
  observed.coordinator.samples_total = 100'000;
  observed.coordinator.samples = samples;
  observed.coordinator.guessing_for = guessing_for;
  return observed;
}

TEST(Learning, GuessingCostsTheLogarithmOfTheClasses) {
  api::Training training;
  EXPECT_NEAR(GuessingLoss({.training = training}), 2.2565, 1e-4);
  training.dataset = {.name = api::DatasetName::kSynthetic, .classes = 2};
  EXPECT_NEAR(GuessingLoss({.training = training}), 0.6793, 1e-4);
}

TEST(Learning, IsDoubtedOnceTheLossWasHighForLongEnough) {
  struct Row {
    std::optional<int64_t> guessing_for;
    int64_t total;
    bool doubted;
  };
  for (const Row& row : {Row{std::nullopt, 100'000, false},
                         {4'999, 100'000, false},
                         {5'000, 100'000, true},
                         {1'999, 20'000, false},  // more than a twentieth, but few steps
                         {2'000, 20'000, true}}) {
    Observed observed = TrainingPair(row.guessing_for, 20'000);
    observed.coordinator.samples_total = row.total;
    EXPECT_EQ(JudgeLearning(observed).has_value(), row.doubted)
        << row.guessing_for.value_or(-1) << " of " << row.total;
  }
}

TEST(Learning, AFinalLossCountsBesideThatOfTraining) {
  struct Row {
    double loss;
    std::optional<int64_t> guessing_for;
    bool doubted;
    double accuracy = 0.9;
  };
  const double infinity = std::numeric_limits<double>::infinity();
  for (const Row& row : {Row{0.1, std::nullopt, false},
                         {2.4, std::nullopt, false},  // too sure of itself, but it has learned
                         {2.4, 1, true},
                         {2000, std::nullopt, true, 0.11},  // it has diverged at the end
                         {2000, std::nullopt, true, 0.2},   // and is right more often by chance
                         {1e11, std::nullopt, true},
                         {2.0, 1, false},
                         {kNotANumber, std::nullopt, true},
                         {infinity, std::nullopt, true}}) {
    Observed observed = TrainingPair(row.guessing_for, 100'000);
    observed.coordinator.ending.final_result =
        coordinator::EndState::Final{.loss = row.loss, .accuracy = row.accuracy, .samples = 10};
    EXPECT_EQ(JudgeLearning(observed).has_value(), row.doubted) << row.loss;
    observed.coordinator.ending.final_result->error = "no disk";
    EXPECT_FALSE(JudgeLearning(observed)) << row.loss;
  }
}

Decision StatusOf(const Observed& observed, const Standing& standing) {
  Decision decision{.status = observed.job.status};
  FillStatus(observed, standing, decision);
  return decision;
}

TEST(Learning, IsDoubtedInTheConditionAndOnceInAnEvent) {
  Observed observed = TrainingPair(50'000, 50'000);
  Decision decision = StatusOf(observed, {.members = 2});
  const auto running = [&] {
    return *api::FindCondition(decision.status.conditions, api::kRunning);
  };
  EXPECT_EQ(running().status, "True");
  EXPECT_EQ(running().reason, "NotLearning");
  EXPECT_THAT(running().message, HasSubstr("guessing among 10 classes (2.30)"));
  EXPECT_THAT(decision.events, Contains(Field(&JobEvent::reason, "NotLearning")).Times(1));

  observed.job.status = decision.status;
  observed.coordinator.samples = 60'000;
  decision = StatusOf(observed, {.members = 2});
  EXPECT_EQ(running(), *api::FindCondition(observed.job.status.conditions, api::kRunning));
  EXPECT_THAT(decision.events, ::testing::IsEmpty());

  observed.job.status = decision.status;
  observed.coordinator.guessing_for.reset();
  decision = StatusOf(observed, {.members = 2});
  EXPECT_EQ(running().reason, "Training");
}

TEST(Learning, IsDoubtedWhenTheJobHasSucceeded) {
  Observed observed = TrainingPair(std::nullopt, 100'000);
  observed.coordinator.ending.final_result =
      coordinator::EndState::Final{.loss = kNotANumber, .samples = 10};
  const Standing standing{.members = 2, .ending = Ending{true, "Completed", "all was done"}};
  const Decision decision = StatusOf(observed, standing);
  const api::Condition* succeeded = api::FindCondition(decision.status.conditions, api::kSucceeded);
  EXPECT_EQ(succeeded->status, "True");
  EXPECT_EQ(succeeded->reason, "NotLearning");
  EXPECT_THAT(succeeded->message, HasSubstr("all was done; the final loss is not a finite"));
  EXPECT_THAT(decision.events, Contains(::testing::AllOf(Field(&JobEvent::reason, "NotLearning"),
                                                         Field(&JobEvent::warning, true))));
}

TEST(Learning, DoesNotChangeWhyAJobFailed) {
  const Observed observed = TrainingPair(50'000, 50'000);
  const Standing standing{.ending = Ending{false, "Stopped", "stopped by the user"}};
  const Decision decision = StatusOf(observed, standing);
  const api::Condition* failed = api::FindCondition(decision.status.conditions, api::kFailed);
  EXPECT_EQ(failed->reason, "Stopped");
  EXPECT_THAT(failed->message,
              HasSubstr("stopped by the user; the loss is no better than guessing"));
}

TEST(Divergence, IsInTheConditionsAndInOneEventWhileItLasts) {
  Observed observed = TrainingPair(50'000, 50'000);
  observed.coordinator.diverged = "updates are 200 times as large";
  const Decision first = StatusOf(observed, {.members = 2});
  const api::Condition* running = api::FindCondition(first.status.conditions, api::kRunning);
  EXPECT_EQ(running->reason, "Diverged");
  EXPECT_THAT(running->message, HasSubstr("training has diverged: updates are 200 times as large"));
  EXPECT_THAT(first.events, Contains(::testing::AllOf(Field(&JobEvent::reason, "Diverged"),
                                                      Field(&JobEvent::warning, true)))
                                .Times(1));
  EXPECT_THAT(first.events, Contains(Field(&JobEvent::reason, "NotLearning")).Times(0));

  observed.job.status = first.status;
  observed.coordinator.diverged = "updates are 300 times as large";
  const Decision second = StatusOf(observed, {.members = 2});
  EXPECT_EQ(second.status, first.status);
  EXPECT_THAT(second.events, ::testing::IsEmpty());

  observed.coordinator.diverged.clear();
  EXPECT_FALSE(api::IsTrue(StatusOf(observed, {.members = 2}).status.conditions, api::kDiverged));
}

std::string ReasonOfSuccess(const Observed& observed) {
  const Decision decision = StatusOf(observed, {.ending = Ending{true, "Completed", "done"}});
  return api::FindCondition(decision.status.conditions, api::kSucceeded)->reason;
}

TEST(Divergence, EarlyInAScriptsJobNamesTheRamp) {
  const auto names_ramp = [](Observed observed, void (*change)(Observed&)) {
    change(observed);
    return FindDivergence(observed, /*over=*/true).value_or("").ends_with("learningRateRamp=true");
  };
  Observed early = TrainingPair(std::nullopt, 1'000);
  early.job.spec.scripted = true;
  early.coordinator.diverged = "updates are not finite";
  const auto go_on = [](Observed& each) { each.coordinator.samples = 50'000; };
  EXPECT_TRUE(names_ramp(early, [](Observed&) {}));
  EXPECT_FALSE(names_ramp(early, go_on));
  EXPECT_FALSE(names_ramp(early, [](Observed& each) { each.job.spec.scripted = false; }));
  EXPECT_FALSE(
      names_ramp(early, [](Observed& each) { each.job.spec.script.learning_rate_ramp = true; }));
  early.job.status = StatusOf(early, {.members = 2}).status;
  EXPECT_TRUE(names_ramp(early, go_on));
}

TEST(Divergence, OutlastsARestartOfTheOperator) {
  Observed observed = TrainingPair(std::nullopt, 50'000);
  observed.coordinator.diverged = "updates are not finite";
  observed.job.status = StatusOf(observed, {.members = 2}).status;
  observed.coordinator.diverged.clear();
  observed.wall += 100s;
  observed.now = Time(500s);
  observed.coordinator.taken_over_at = observed.now - 50s;
  EXPECT_EQ(ReasonOfSuccess(observed), "Diverged");
  observed.coordinator.taken_over_at = observed.now - 200s;
  EXPECT_EQ(ReasonOfSuccess(observed), "Completed") << "this leader has seen it begin and end";
}

// The script of its only pod has reported the result, and is still running.
Observed ScriptWithResult(std::optional<double> loss) {
  Observed observed = TrainingPair(std::nullopt, 100'000);
  observed.job.spec.scripted = true;
  observed.job.spec.checkpoint.path.clear();
  observed.coordinator.samples_used_up = true;
  WorkerPod pod;
  pod.name = "job-0-0";
  pod.state = WorkerPod::State::kRunning;
  observed.pods.push_back(pod);
  observed.coordinator.ending.final_result =
      coordinator::EndState::Final{.loss = loss, .pod = pod.name};
  return observed;
}

// The job's condition and its reason, once that script has exited.
std::string EndOfScript(Observed observed) {
  observed.pods[0].state = WorkerPod::State::kSucceeded;
  const Decision decision = StatusOf(observed, {.ending = JudgeEnding(observed, Failures())});
  EXPECT_TRUE(decision.status.result.has_value());
  const auto& conditions = decision.status.conditions;
  const std::string type =
      api::IsTrue(conditions, api::kSucceeded) ? api::kSucceeded : api::kFailed;
  return type + " " + api::FindCondition(conditions, type)->reason;
}

TEST(Divergence, FailsAScriptsJobOnlyIfItsUpdatesAndItsFinalLossWereNotFinite) {
  EXPECT_EQ(EndOfScript(ScriptWithResult(std::nullopt)), "Succeeded Completed");
  for (const double loss : {kNotANumber, std::numeric_limits<double>::infinity()}) {
    Observed ended = ScriptWithResult(loss);
    EXPECT_EQ(EndOfScript(ended), "Succeeded Completed");
    ended.coordinator.unhealthy.push_back({.reason = api::kUpdateRejected});
    EXPECT_EQ(EndOfScript(ended), "Succeeded Completed");
    ended.coordinator.unhealthy.push_back({.reason = api::kNotFinite});
    EXPECT_EQ(EndOfScript(ended), "Failed Diverged");
  }
  Observed observed = ScriptWithResult(1e6);
  EXPECT_EQ(EndOfScript(observed), "Succeeded Completed");
  observed.coordinator.diverged = "updates are not finite";
  EXPECT_EQ(EndOfScript(observed), "Succeeded Diverged");
}

TEST(Divergence, FailsABuiltInModelOnlyIfItHadBadUpdatesAndEndsNoBetterThanGuessing) {
  const auto end = [](double loss, double accuracy, const api::UnhealthyWorker& worker,
                      const std::string& diverged = "") {
    Observed observed = ScriptWithResult(loss);
    observed.job.spec.scripted = false;
    observed.coordinator.ending.final_result->accuracy = accuracy;
    observed.coordinator.unhealthy = {worker};
    observed.coordinator.diverged = diverged;
    return EndOfScript(observed);
  };
  const api::UnhealthyWorker stalled{.reason = api::kStalled};
  for (const char* reason : {api::kUpdateRejected, api::kNotFinite}) {
    const api::UnhealthyWorker bad{.reason = reason, .state = api::kRecovered};
    EXPECT_EQ(end(2.4, 0.1, bad), "Failed Diverged");
    EXPECT_EQ(end(1e9, 0.2, bad), "Failed Diverged");
    EXPECT_EQ(end(kNotANumber, 0.1, bad), "Failed Diverged");
    EXPECT_EQ(end(0.1, 0.97, bad), "Succeeded Completed");
    EXPECT_EQ(end(2.4, 0.9, bad), "Succeeded Completed") << "it is only overconfident";
    EXPECT_EQ(end(2.4, 0.1, {.reason = reason, .state = api::kReplaced}), "Failed Diverged");
  }
  EXPECT_EQ(end(2.4, 0.1, stalled), "Succeeded NotLearning") << "as after a few steps";
  EXPECT_EQ(end(2.4, 0.1, stalled, "all updates are large"), "Failed Diverged");
  EXPECT_EQ(end(0.1, 0.97, stalled, "all updates are large"), "Succeeded Diverged");
}

TEST(Divergence, OfTheFinalLossIsKnownToANewLeaderUntilThereIsAnotherResult) {
  Observed observed = ScriptWithResult(kNotANumber);
  observed.job.status.conditions = {
      {.type = api::kDiverged, .status = "True", .message = "an earlier cause"}};
  observed.job.status = StatusOf(observed, {.members = 1}).status;
  observed.coordinator.taken_over_at = observed.now;
  observed.coordinator.ending.final_result.reset();
  EXPECT_EQ(EndOfScript(observed), "Failed Diverged");
  observed.coordinator.ending.final_result = ScriptWithResult(1.0).coordinator.ending.final_result;
  EXPECT_EQ(EndOfScript(observed), "Succeeded Completed");
}

}  // namespace
}  // namespace grapevine::training_job
