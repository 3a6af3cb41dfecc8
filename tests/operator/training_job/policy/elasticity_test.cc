#include "operator/training_job/policy/elasticity.h"

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/operator/training_job/observed_job.h"

namespace grapevine::training_job {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

std::vector<std::string> Names(const std::vector<PodToDelete>& pods) {
  std::vector<std::string> names;
  names.reserve(pods.size());
  for (auto& pod : pods) names.push_back(pod.name);
  return names;
}

// The hash of the template that a job from JobOf has.
std::string NewHash() { return TemplateHash(nlohmann::json::object()); }

TEST(Elasticity, FillsTheLowestSlotsWithNewIncarnations) {
  Observed observed = JobOf(3);
  observed.pods = {Pod(0, 0, WorkerPod::State::kFailed), Pod(0, 1, WorkerPod::State::kTerminating),
                   Pod(2, 4)};
  const PodChanges changes = Scale(observed, "", 3);
  ASSERT_EQ(changes.create.size(), 2u);
  EXPECT_EQ(changes.create[0].slot, 0);
  EXPECT_EQ(changes.create[0].incarnation, 2);
  EXPECT_EQ(changes.create[1].slot, 1);
  EXPECT_EQ(changes.create[1].incarnation, 0);
  EXPECT_THAT(changes.remove, IsEmpty());
}

TEST(Elasticity, RemovesInTheOrderOfTheDesign) {
  Observed observed = JobOf(0);
  for (int slot = 0; slot < 8; ++slot) observed.pods.push_back(Pod(slot, 0));
  observed.job.spec.workers.remove_first = {"job-6-0"};
  observed.pods[5].assigned = false;
  observed.pods[5].state = WorkerPod::State::kPending;
  observed.pods[4].state = WorkerPod::State::kPending;
  observed.pods[3].ready = false;
  observed.pods[2].deletion_cost = -5;
  observed.pods[1].created = "2024-01-02T00:00:00Z";
  observed.pods.push_back(Pod(9, 0, WorkerPod::State::kTerminating));
  EXPECT_THAT(Names(Scale(observed, "", 0).remove),
              ElementsAre("job-6-0", "job-5-0", "job-4-0", "job-3-0", "job-2-0", "job-1-0",
                          "job-7-0", "job-0-0"));
  EXPECT_THAT(Names(Scale(observed, "", 6).remove), ElementsAre("job-6-0", "job-5-0"));
}

TEST(Elasticity, RenewsOnePodAtATimeAndOnlyWhileAllTakePart) {
  Observed observed = JobOf(2);
  observed.pods = {Pod(0, 0), Pod(1, 0)};
  observed.pods[0].template_hash = observed.pods[1].template_hash = "old";
  EXPECT_THAT(NextToRenew(observed), IsEmpty()) << "nobody is a member";
  observed.coordinator.graph = std::make_shared<const graph::Graph>(
      *graph::Graph::MakeComplete({{1, api::Side::kActive}, {2, api::Side::kPassive}}));
  EXPECT_THAT(Names(NextToRenew(observed)), ElementsAre("job-0-0"));
  observed.pods[0].template_hash = observed.pods[1].template_hash = NewHash();
  EXPECT_THAT(NextToRenew(observed), IsEmpty());
}

// A broken image would hold up its own mending.
TEST(Elasticity, PodsThatHaveNotStartedAreRenewedAtOnceWhoeverElseTakesPart) {
  Observed observed = JobOf(4);
  for (int slot = 0; slot < 4; ++slot) {
    const bool pending = slot % 2 == 1;
    observed.pods.push_back(
        Pod(slot, 0, pending ? WorkerPod::State::kPending : WorkerPod::State::kRunning));
    observed.pods.back().template_hash = "old";
  }
  EXPECT_THAT(Names(NextToRenew(observed)), ElementsAre("job-1-0", "job-3-0"));
  observed.pods[1].template_hash = observed.pods[3].template_hash = NewHash();
  EXPECT_THAT(NextToRenew(observed), IsEmpty()) << "the new ones come first";
}

TEST(Elasticity, RenewsPastPodsThatFindNoNodeUnlessTheTemplateMayBeWhy) {
  const struct {
    const char* what;
    int members;
    int min_replicas;
    std::vector<const char*> problems;  // of pods of the new template; empty: it runs
    bool goes_on;
  } cases[] = {
      {"one waits for room", 3, 2, {"Unschedulable"}, true},
      {"nobody is to spare", 3, 3, {"Unschedulable"}, false},
      {"two wait and none runs", 2, 1, {"Unschedulable", "Unschedulable"}, false},
      {"two wait and one runs", 2, 1, {"", "Unschedulable", "Unschedulable"}, true},
      {"the image is broken", 3, 2, {"ImagePullBackOff"}, false},
      {"one is starting", 3, 2, {"Starting"}, false},
  };
  for (const auto& each : cases) {
    Observed observed = JobOf(4);
    observed.job.spec.workers.min_replicas = each.min_replicas;
    std::vector<graph::Member> members;
    for (int slot = 0; slot < 4; ++slot) {
      observed.pods.push_back(Pod(slot, 0));
      WorkerPod& pod = observed.pods.back();
      const auto place = static_cast<size_t>(slot);
      pod.template_hash = place < each.problems.size() ? NewHash() : "old";
      if (place >= each.problems.size() || *each.problems[place] == '\0') continue;
      pod.state = WorkerPod::State::kPending;
      const std::string why = each.problems[place];
      if (why != "Starting") pod.problem.reason = why;
    }
    for (int id = 1; id <= each.members; ++id) {
      members.push_back({static_cast<graph::MemberId>(id),
                         id % 2 == 1 ? api::Side::kActive : api::Side::kPassive});
    }
    observed.coordinator.graph =
        std::make_shared<const graph::Graph>(*graph::Graph::MakeComplete(members));
    EXPECT_EQ(NextToRenew(observed).size(), each.goes_on ? 1u : 0u) << each.what;
  }
}

}  // namespace
}  // namespace grapevine::training_job
