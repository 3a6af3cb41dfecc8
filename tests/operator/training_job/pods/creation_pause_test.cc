#include "operator/training_job/pods/creation_pause.h"

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "operator/controller/api_error.h"
#include "operator/training_job/decide.h"
#include "tests/operator/training_job/observed_job.h"

namespace grapevine::training_job {
namespace {

using ::testing::AllOf;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::SizeIs;

TEST(CreationPause, HoldsAfterRefusalsAloneAndUntilTheSpecChanges) {
  const auto with = [](int http_status) {
    return controller::ToStatus({.http_status = http_status, .message = "no"});
  };
  struct Case {
    absl::Status status;
    const char* reason;  // null: no pause
  };
  for (const Case& each :
       {Case{absl::OkStatus(), nullptr}, Case{absl::UnavailableError("away"), nullptr},
        Case{with(429), nullptr}, Case{with(409), nullptr}, Case{with(422), "PodRefused"},
        Case{with(403), "PodRefused"}, Case{absl::FailedPreconditionError("x"), "PodRefused"},
        Case{controller::ToStatus({.http_status = 403, .message = "exceeded quota: q"}),
             "QuotaExceeded"}}) {
    CreationPause pause;
    EXPECT_EQ(pause.Begin(each.status, 1, Time(100s)), each.reason != nullptr) << each.status;
    const auto refusal = pause.At(1, Time(110s));
    ASSERT_EQ(refusal.has_value(), each.reason != nullptr) << each.status;
    if (!refusal) continue;
    EXPECT_EQ(refusal->reason, each.reason);
    EXPECT_EQ(refusal->left, kRefusedPause - 10s);
    EXPECT_FALSE(pause.At(2, Time(110s))) << "somebody mended the spec";
    EXPECT_FALSE(pause.At(1, Time(100s) + kRefusedPause));
  }
}

TEST(CreationPause, MakesNoPodHoweverOftenTheJobIsLookedAt) {
  Observed observed = JobOf(3);
  EXPECT_THAT(Decide(observed).create, SizeIs(3));
  observed.refusals[""] = {.reason = "PodRefused", .message = "violates PodSecurity", .left = 21s};
  const Decision decision = Decide(observed);
  EXPECT_THAT(decision.create, IsEmpty());
  ASSERT_TRUE(decision.requeue_after);
  EXPECT_LE(*decision.requeue_after, 21s);
  EXPECT_THAT(
      api::FindCondition(decision.status.conditions, api::kRunning)->message,
      AllOf(HasSubstr("0 ready workers"), HasSubstr("pods are refused: violates PodSecurity")));
}

}  // namespace
}  // namespace grapevine::training_job
