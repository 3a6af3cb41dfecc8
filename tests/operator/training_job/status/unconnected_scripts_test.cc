#include "operator/training_job/status/unconnected_scripts.h"

#include <algorithm>
#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "operator/training_job/decide.h"
#include "tests/operator/training_job/observed_job.h"

namespace grapevine::training_job {
namespace {

using ::testing::EndsWith;
using ::testing::HasSubstr;

class UnconnectedScriptsTest : public ::testing::Test {
 protected:
  UnconnectedScriptsTest() {
    observed_.job.spec.scripted = true;
    observed_.pods = {Pod(0, 0)};
    observed_.pods[0].running_since = observed_.wall;
    SetContainer({{"command", {"trl", "sft"}}, {"args", {"--hub_token", "secret"}}});
  }

  void SetContainer(const nlohmann::json& container) {
    observed_.job.spec.workers.pod_template["spec"]["containers"] =
        nlohmann::json::array({container});
  }
  // Advances the clock and writes the status.
  Decision DecideAfter(std::chrono::seconds time) {
    observed_.now += time;
    observed_.wall += time;
    Decision decision = Decide(observed_);
    observed_.job.status = decision.status;
    events_ += std::ranges::count_if(decision.events, [](const JobEvent& event) {
      return event.warning && event.reason == "NoScriptConnected";
    });
    return decision;
  }
  const api::Condition* Find(const char* type) const {
    return api::FindCondition(observed_.job.status.conditions, type);
  }
  std::string AdviceFor(const std::vector<std::string>& command) {
    SetContainer({{"command", command}});
    return HowToConnect(observed_.job.spec, observed_.pods[0]);
  }

  Observed observed_ = JobOf(1);
  int64_t events_ = 0;
};

TEST_F(UnconnectedScriptsTest, WarnsOnceAfterTwoMinutesAndUntilAScriptConnects) {
  EXPECT_EQ(DecideAfter(0s).requeue_after, kConnectTime);
  EXPECT_EQ(DecideAfter(119s).requeue_after, 1s);
  EXPECT_EQ(Find(api::kWorkerWarning), nullptr);
  DecideAfter(1s);
  ASSERT_NE(Find(api::kWorkerWarning), nullptr);
  EXPECT_THAT(Find(api::kWorkerWarning)->message, EndsWith("`python -m grapevine trl sft ...`"));
  EXPECT_TRUE(DecideAfter(3600s).remove.empty());
  EXPECT_EQ(Find(api::kFailed)->status, "False");
  EXPECT_EQ(events_, 1);
  observed_.coordinator.had_registrants = true;
  DecideAfter(1s);
  EXPECT_EQ(Find(api::kWorkerWarning), nullptr);
}

TEST_F(UnconnectedScriptsTest, TheTimeThatAPodIsPendingDoesNotCount) {
  WorkerPod& pod = observed_.pods[0];
  pod.state = WorkerPod::State::kPending;
  DecideAfter(600s);
  pod.state = WorkerPod::State::kRunning;
  pod.running_since = observed_.wall;
  DecideAfter(119s);
  EXPECT_EQ(events_, 0);
  DecideAfter(1s);
  EXPECT_EQ(events_, 1);
}

TEST_F(UnconnectedScriptsTest, ABuiltInModelGetsNoWarning) {
  observed_.job.spec.scripted = false;
  DecideAfter(600s);
  EXPECT_EQ(Find(api::kWorkerWarning), nullptr);
}

TEST_F(UnconnectedScriptsTest, AScriptThatEndsWithoutConnectingGetsTheCommandToo) {
  DecideAfter(120s);
  observed_.pods[0].state = WorkerPod::State::kSucceeded;
  DecideAfter(1s);
  EXPECT_EQ(Find(api::kFailed)->reason, "ScriptEnded");
  EXPECT_THAT(Find(api::kFailed)->message, HasSubstr("job-0-0 ended without connecting"));
  EXPECT_THAT(Find(api::kFailed)->message, EndsWith("`python -m grapevine trl sft ...`"));
  EXPECT_EQ(Find(api::kWorkerWarning), nullptr);
}

TEST_F(UnconnectedScriptsTest, TheCommandIsTheUsersOwnWithGrapevine) {
  EXPECT_THAT(AdviceFor({"python", "a.py"}), EndsWith("`python -m grapevine a.py`"));
  EXPECT_THAT(AdviceFor({"/v/python3", "-u", "-m", "a", "key=secret"}),
              EndsWith("`/v/python3 -u -m grapevine -m a ...`"));
  EXPECT_THAT(AdviceFor({"python", "-c", "1"}), EndsWith("`python -m grapevine python ...`"));
  EXPECT_THAT(AdviceFor({"python3", "/grapevine/packed/start.py", "accelerate", "launch", "a.py"}),
              EndsWith("`python -m grapevine accelerate launch a.py`"));
  EXPECT_THAT(AdviceFor({}), EndsWith("`python -m grapevine ...`"));
  EXPECT_LT(AdviceFor({std::string(5000, 'a')}).size(), 400);
  EXPECT_THAT(AdviceFor({"python", "-m", "grapevine", "a.py"}), HasSubstr("inherit PYTHONPATH"));
}

}  // namespace
}  // namespace grapevine::training_job
