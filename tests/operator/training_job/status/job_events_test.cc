#include "operator/training_job/status/job_events.h"

#include "fmt/format.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "operator/training_job/status/pod_problems.h"

namespace grapevine::training_job {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::SizeIs;

std::vector<std::string> Told(JobEvents& events) {
  std::vector<std::string> told;
  for (const JobEvent& event : events.Take()) {
    told.push_back((event.warning ? "! " : "") + event.reason + ": " + event.note);
  }
  return told;
}

Observed ObservedJob(const std::vector<MemberId>& members = {}) {
  Observed observed;
  observed.coordinator.graph = std::make_shared<const graph::Graph>();
  for (const MemberId id : members) {
    coordinator::RegistrantView& view = observed.coordinator.registrants.emplace_back();
    view.rules.id = id;
    view.rules.pod = "job-" + std::to_string(id) + "-0";
  }
  return observed;
}

graph::Graph Complete(std::vector<MemberId> ids) {
  std::vector<graph::Member> members;
  members.reserve(ids.size());
  for (size_t i = 0; i < ids.size(); ++i) {
    members.push_back({ids[i], i % 2 == 0 ? api::Side::kActive : api::Side::kPassive});
  }
  return *graph::Graph::MakeComplete(members);
}

TEST(JobEvents, WhoJoinsAndWhoLeavesIsToldTogether) {
  JobEvents events;
  Observed observed = ObservedJob({1, 2, 3, 4, 5});
  Decision decision;
  decision.directives.publish = coordinator::Publication{.graph = Complete({1, 2, 3, 4, 5})};
  events.Note(observed, decision);
  EXPECT_THAT(Told(events),
              ElementsAre("MemberJoined: job-1-0, job-2-0, job-3-0 and 2 more joined: 5 ready"));
  observed.coordinator.graph = std::make_shared<const graph::Graph>(Complete({1, 2, 3, 4, 5}));
  decision.directives.publish =
      coordinator::Publication{.graph = Complete({1, 5}),
                               .removed = {{2, "its stream is broken"},
                                           {3, "its pod job-3-0 is being deleted"},
                                           {4, "its pod job-4-0 is being deleted"}},
                               .lost = {2}};
  events.Note(observed, decision);
  EXPECT_THAT(Told(events),
              ElementsAre("MemberLeft: job-3-0 and job-4-0 left, its pod is being deleted: 2 ready",
                          "MemberLeft: job-2-0 was lost, its stream is broken: 2 ready"));
  events.Note(observed, Decision());
  EXPECT_THAT(Told(events), IsEmpty());
}

TEST(JobEvents, AWorkersWarningIsToldOnce) {
  JobEvents events;
  Observed observed = ObservedJob();
  observed.coordinator.warnings = {{"SampleUnreadable", {1, "1 sample"}}};
  events.Note(observed, Decision());
  observed.coordinator.warnings = {{"SampleUnreadable", {1, "2 samples"}}};
  events.Note(observed, Decision());
  EXPECT_THAT(Told(events), ElementsAre("! SampleUnreadable: 1 sample"));
}

TEST(JobEvents, EachReportOfAStateTransferIsToldOnce) {
  JobEvents events;
  Observed observed = ObservedJob();
  for (const char* transfer : {"", "1 of 9 MB", "1 of 9 MB", "5 of 9 MB", ""}) {
    observed.coordinator.registrants = {{.rules = {.pod = "job-1-0"}, .transfer = transfer}};
    events.Note(observed, Decision());
  }
  EXPECT_THAT(Told(events), ElementsAre("StateTransfer: 1 of 9 MB", "StateTransfer: 5 of 9 MB"));
}

TEST(JobEvents, TheProgressOfACheckpointIsToldIfTheJobWaitsForIt) {
  JobEvents events;
  Observed observed = ObservedJob();
  observed.coordinator.registrants = {{.rules = {.member = true}, .transfer = "1 of 9 MB"}};
  events.Note(observed, Decision());
  EXPECT_THAT(Told(events), IsEmpty());
  observed.coordinator.leases_recalled_since = observed.now;
  events.Note(observed, Decision());
  EXPECT_THAT(Told(events), ElementsAre("StateTransfer: 1 of 9 MB"));
}

TEST(JobEvents, APodThatWaitsIsAWarningOnceForEachReason) {
  JobEvents events;
  Observed observed = ObservedJob();
  const auto pod = [](int slot, const char* reason) {
    return WorkerPod{.name = "job-" + std::to_string(slot) + "-0",
                     .uid = "u" + std::to_string(slot),
                     .slot = slot,
                     .problem = {reason, "why"}};
  };
  observed.pods = {pod(0, "ImagePullBackOff"), pod(1, "ImagePullBackOff"), pod(2, ""),
                   pod(3, kSchedulingGated)};
  for (int i = 0; i < 3; ++i) events.Note(observed, Decision());
  EXPECT_THAT(Told(events),
              ElementsAre("! PodWaiting: job-0-0 and job-1-0: ImagePullBackOff: why"));
  observed.pods[2] = pod(2, "Unschedulable");
  events.Note(observed, Decision());
  EXPECT_THAT(Told(events), ElementsAre("! PodWaiting: job-2-0: Unschedulable: why"));
}

TEST(JobEvents, WhyKubeletsRefusePodsIsToldOnceAndNotForEachPod) {
  JobEvents events;
  Observed observed = ObservedJob();
  observed.job.spec.workers.replicas = 1;
  const auto refuse = [&](int32_t incarnation, const char* reason) {
    observed.pods.push_back({.name = fmt::format("job-0-{}", incarnation),
                             .incarnation = incarnation,
                             .state = WorkerPod::State::kFailed,
                             .problem = {.reason = reason, .message = "why"},
                             .node = "n1"});
    events.Note(observed, Decision());
  };
  refuse(0, "OutOfcpu");
  refuse(1, "OutOfcpu");
  EXPECT_THAT(Told(events),
              ElementsAre("! PodRefused: node n1 refused pod job-0-0: OutOfcpu: why"));
  refuse(2, "OutOfmemory");
  refuse(3, "OutOfcpu");
  EXPECT_THAT(Told(events),
              ElementsAre("! PodRefused: node n1 refused pod job-0-2: OutOfmemory: why"));
  observed.pods.push_back({.incarnation = 4, .state = WorkerPod::State::kRunning});
  events.Note(observed, Decision());
  observed.pods.back().state = WorkerPod::State::kFailed;
  refuse(5, "OutOfcpu");
  EXPECT_THAT(Told(events), SizeIs(1)) << "it had worked since";
}

TEST(JobEvents, OrphansAreToldOnce) {
  JobEvents events;
  Observed observed = ObservedJob();
  observed.orphans.adopted = {"job-0-0"};
  observed.orphans.refused = {{"job-1-0", "u1", "not its uid"}};
  events.Note(observed, Decision());
  EXPECT_THAT(Told(events),
              ElementsAre("PodAdopted: restored the missing owner reference of job-0-0",
                          "! PodNotAdopted: job-1-0 has the job's label, but not its uid"));
  observed.orphans.adopted.clear();
  events.Note(observed, Decision());
  EXPECT_THAT(Told(events), IsEmpty());
}

TEST(JobEvents, CheckpointsAreToldInTheSameWordsAndNotThoseOfBefore) {
  JobEvents events;
  Observed observed = ObservedJob();
  observed.coordinator.checkpoint = "/c/uid/samples-100.safetensors";
  observed.coordinator.saving.written_at = Time(10s);
  events.Note(observed, Decision());
  EXPECT_THAT(Told(events), IsEmpty()) << "it was written before this one looked";
  observed.coordinator.saving.written_at = Time(20s);
  for (int i = 0; i < 2; ++i) events.Note(observed, Decision());
  EXPECT_THAT(Told(events), ElementsAre("CheckpointWritten: a checkpoint was written to /c/uid"));
}

TEST(JobEvents, ResumingLoadingAndFinishingAreTold) {
  JobEvents events;
  Observed observed = ObservedJob();
  observed.job.status.conditions = {{.type = api::kSuspended, .status = "True"}};
  Decision decision;
  decision.directives.start = membership::Start::kCheckpoint;
  decision.directives.start_checkpoint = "/c/uid/a";
  decision.directives.finish = true;
  events.Note(observed, decision);
  EXPECT_THAT(Told(events),
              ElementsAre("Resumed: the job is no longer suspended: its pods are created again",
                          "CheckpointLoaded: training resumes from /c/uid/a",
                          "Finishing: no more batches are assigned; computing the final average"));
}

TEST(JobEvents, PodsAreToldTogetherAndByReason) {
  JobEvents events;
  events.NoteCreated({});
  events.NoteDeleted({});
  EXPECT_THAT(Told(events), IsEmpty());
  events.NoteCreated({"a"});
  events.NoteCreated({"a", "b", "c", "d"});
  events.NoteDeleted({{.name = "a", .reason = "2 wanted"},
                      {.name = "b", .reason = "its node n is gone"},
                      {.name = "c", .reason = "2 wanted"}});
  EXPECT_THAT(Told(events), ElementsAre("PodsCreated: 1 pod created: a",
                                        "PodsCreated: 4 pods created: a, b, c and 1 more",
                                        "PodsDeleted: a and c deleted: 2 wanted",
                                        "PodsDeleted: b deleted: its node n is gone"));
}

TEST(JobEvents, WhatCannotBeSaidIsBounded) {
  JobEvents events;
  for (int i = 0; i < 1000; ++i) events.NoteCreated({"a"});
  EXPECT_THAT(events.Take(), SizeIs(JobEvents::kMaxPending));
}

TEST(JobEvents, TheSummaryOfAScriptIsToldOnce) {
  JobEvents events;
  Observed observed = ObservedJob();
  events.Note(observed, {});
  observed.coordinator.summary = {"data: divided", "exchanges: every 2 steps"};
  events.Note(observed, {});
  events.Note(observed, {});
  EXPECT_THAT(Told(events), ElementsAre("ScriptSummary: data: divided. exchanges: every 2 steps"));
}

}  // namespace
}  // namespace grapevine::training_job
