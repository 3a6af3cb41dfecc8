// A whole job whose pods run a script, as in job_scenario_test.cc: how it begins and how it ends.

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "operator/training_job/decide.h"
#include "operator/training_job/pods/make_pod.h"
#include "operator/training_job/policy/completion.h"
#include "operator/training_job/policy/failure_policy.h"
#include "tests/operator/training_job/job_rig.h"
#include "tests/operator/training_job/observed_job.h"

namespace grapevine::training_job {
namespace {

using ::testing::IsEmpty;
using ::testing::SizeIs;

constexpr WorkerPod::State kFailed = WorkerPod::State::kFailed;

bool Succeeded(JobRig& rig) { return api::IsTrue(rig.job.status.conditions, api::kSucceeded); }

// The one whose script has given the result; null while there is none.
FakeWorker* Finalizer(JobRig& rig) {
  if (!rig.job.status.result) return nullptr;
  for (auto& worker : rig.workers) {
    if (worker->pod().name == rig.job.status.result->pod) return worker.get();
  }
  return nullptr;
}

size_t Finalizes(const JobRig& rig) {
  size_t all = 0;
  for (const auto& worker : rig.workers) all += worker->finalizes.size();
  return all;
}

TEST(ScriptJob, OneScriptsWeightsAreTheFirstAndTheOthersCopyThem) {
  JobRig rig(3, 100, /*scripted=*/true);
  ASSERT_TRUE(rig.RunUntil(5s, [&] { return rig.Members().size() == 3; }));
  EXPECT_EQ(rig.workers[0]->starts.at(0).from(), proto::Start::FROM_SEED);
  for (const int other : {1, 2}) {
    ASSERT_THAT(rig.workers[other]->starts, SizeIs(1));
    EXPECT_EQ(rig.workers[other]->starts[0].from(), proto::Start::FROM_COPY);
  }
  EXPECT_EQ(rig.Stats().total_data_epochs, 100);
  EXPECT_THAT(rig.problems, IsEmpty());
}

TEST(ScriptJob, APodIsStartingUntilItsWorkerHasTheModel) {
  JobRig rig(2, 10'000, /*scripted=*/true);
  for (auto& [name, pod] : rig.pods) pod.starting = true;
  rig.workers[1]->paused = true;
  rig.Reconcile();
  EXPECT_THAT(rig.last.patch, IsEmpty());
  rig.Run(3s);
  ASSERT_THAT(rig.last.patch, SizeIs(1));
  EXPECT_EQ(rig.last.patch[0].name, "digits-0-0");
  EXPECT_EQ(rig.last.patch[0].metadata.dump(), R"({"labels":{"grapevine.dev/starting":null}})");
}

TEST(ScriptJob, IsOverOnceTheScriptThatHasTheResultHasEnded) {
  JobRig rig(3, 2, /*scripted=*/true);
  ASSERT_TRUE(rig.RunUntil(20s, [&] { return Finalizer(rig) != nullptr; }));
  rig.Run(700s);  // longer than an evaluation may take: it saves files
  EXPECT_FALSE(Succeeded(rig));
  EXPECT_EQ(rig.Stats().stage, coordinator::Stage::kFinalizing);
  EXPECT_THAT(rig.Members(), SizeIs(3));
  for (const auto& worker : rig.workers) EXPECT_FALSE(worker->stopped());
  FakeWorker* const finalizer = Finalizer(rig);
  rig.End(*finalizer);
  rig.Run(1s);
  EXPECT_TRUE(Succeeded(rig));
  EXPECT_EQ(Finalizes(rig), 1u);
  EXPECT_EQ(rig.job.status.result->accuracy, 0.75);
  EXPECT_EQ(rig.job.status.result->metrics.at("f1"), 0.5);
  EXPECT_EQ(rig.job.status.workers.restarts, 0);
  for (const auto& worker : rig.workers) EXPECT_EQ(worker->stopped(), worker.get() != finalizer);
  EXPECT_THAT(rig.workers, SizeIs(3)) << "no pod is made for a job that ends";
  EXPECT_THAT(rig.problems, IsEmpty());
}

TEST(ScriptJob, EndsAScriptThatIsStillStartingBeforeTheFinalModelIsSaved) {
  JobRig rig(2, 20, /*scripted=*/true);
  rig.starts_workers = false;
  rig.job.spec.workers.replicas = 3;
  ASSERT_TRUE(rig.RunUntil(5s, [&] { return rig.Members().size() == 2; }));
  EXPECT_THAT(rig.pods, SizeIs(3));
  ASSERT_TRUE(rig.RunUntil(60s, [&] { return Finalizes(rig) > 0; }));
  EXPECT_THAT(rig.pods, SizeIs(2));
  ASSERT_TRUE(rig.RunUntil(5s, [&] { return Finalizer(rig) != nullptr; }));
  EXPECT_THAT(rig.Members(), SizeIs(2));
  rig.End(*Finalizer(rig));
  rig.Run(1s);
  EXPECT_TRUE(Succeeded(rig));
  EXPECT_EQ(rig.job.status.workers.restarts, 0);
  EXPECT_THAT(rig.problems, IsEmpty());
}

TEST(ScriptJob, KeepsThePodOfAScriptThatHasLeftAndIsStillExiting) {
  JobRig rig(2, 20, /*scripted=*/true);
  ASSERT_TRUE(rig.RunUntil(5s, [&] { return rig.Members().size() == 2; }));
  rig.Leave(*rig.workers[1], api::kScriptKilled);
  rig.workers[1]->Disconnect(&rig.coordinator);
  rig.workers[1]->paused = true;
  ASSERT_TRUE(rig.RunUntil(60s, [&] { return Finalizer(rig) != nullptr; }));
  EXPECT_THAT(rig.pods, SizeIs(2));
}

TEST(ScriptJob, OfOneWorkerEndsWithIt) {
  JobRig rig(1, 2, /*scripted=*/true);
  ASSERT_TRUE(rig.RunUntil(20s, [&] { return Finalizer(rig) != nullptr; }));
  rig.Leave(*Finalizer(rig), api::kScriptEnded);
  Finalizer(rig)->Disconnect(&rig.coordinator);  // its worker ends before the script
  rig.workers[0]->paused = true;
  rig.Run(20s);
  EXPECT_FALSE(Succeeded(rig));
  rig.End(*rig.workers[0]);
  rig.Run(3s);
  EXPECT_TRUE(Succeeded(rig));
  EXPECT_THAT(rig.workers, SizeIs(1));
  EXPECT_EQ(rig.job.status.workers.restarts, 0);
}

TEST(ScriptJob, AnotherScriptEndsItWhenOneFailsAfterItsResult) {
  JobRig rig(2, 2, /*scripted=*/true);
  ASSERT_TRUE(rig.RunUntil(20s, [&] { return Finalizer(rig) != nullptr; }));
  FakeWorker* const first = Finalizer(rig);
  rig.End(*first, kFailed);
  ASSERT_TRUE(rig.RunUntil(5s, [&] { return Finalizer(rig) && Finalizer(rig) != first; }));
  EXPECT_FALSE(Succeeded(rig));
  rig.End(*Finalizer(rig));
  rig.Run(1s);
  EXPECT_TRUE(Succeeded(rig));
  EXPECT_EQ(Finalizes(rig), 2u);
}

TEST(ScriptJob, FailsWhenScriptAfterScriptFailsAtTheEnd) {
  JobRig rig(1, 2, /*scripted=*/true);
  for (int i = 0; i < 3; ++i) {
    ASSERT_TRUE(rig.RunUntil(30s, [&] { return Finalizer(rig) != nullptr; })) << i;
    rig.pods[Finalizer(rig)->pod().name].cause = "exit code 1: NameError: name 'x' is not defined";
    rig.End(*Finalizer(rig), kFailed);
    rig.Run(100ms);
  }
  const api::Condition* failed = api::FindCondition(rig.job.status.conditions, api::kFailed);
  EXPECT_EQ(failed->reason, "FinalizeFailed");
  EXPECT_THAT(failed->message, ::testing::HasSubstr("NameError"));
  EXPECT_FALSE(rig.job.status.result);
}

TEST(ScriptJob, StopsInOrderWhenAsked) {
  JobRig rig(2, 10'000, /*scripted=*/true);
  ASSERT_TRUE(rig.RunUntil(5s, [&] { return rig.Members().size() == 2; }));
  rig.job.metadata.annotations["grapevine.dev/stop-requested"] = "true";
  ASSERT_TRUE(rig.RunUntil(40s, [&] { return Finalizer(rig) != nullptr; }));
  rig.End(*Finalizer(rig));
  rig.Run(1s);
  EXPECT_EQ(api::FindCondition(rig.job.status.conditions, api::kFailed)->reason, "Stopped");
}

TEST(ScriptJob, FailsWhenAScriptEndsWithoutAResult) {
  JobRig rig(2, 10'000, /*scripted=*/true);
  ASSERT_TRUE(rig.RunUntil(5s, [&] { return rig.Members().size() == 2; }));
  rig.End(*rig.workers[1]);
  rig.Run(100ms);
  const api::Condition* failed = api::FindCondition(rig.job.status.conditions, api::kFailed);
  EXPECT_EQ(failed->reason, "ScriptEnded");
  EXPECT_THAT(failed->message, ::testing::HasSubstr("the script of pod digits-1-0 ended"));
  EXPECT_THAT(failed->message, ::testing::HasSubstr("grapevine.finish()"));
}

// Its pod exits with 0. `reason`: that of its sidecar's Leave; empty if that is killed first.
void EndBehindWrapper(JobRig& rig, FakeWorker& worker, const std::string& reason) {
  if (!reason.empty()) {
    rig.Leave(worker, reason);
    rig.Reconcile();
  }
  rig.Kill(worker);
  rig.pods[worker.pod().name].state = WorkerPod::State::kSucceeded;
}

TEST(ScriptJob, AScriptThatIsKilledBehindAWrapperIsLostAndReplaced) {
  for (const char* reason : {api::kScriptKilled, ""}) {
    JobRig rig(2, 10'000, /*scripted=*/true);
    ASSERT_TRUE(rig.RunUntil(5s, [&] { return rig.Members().size() == 2; }));
    EndBehindWrapper(rig, *rig.workers[0], reason);
    rig.Run(2s);
    EXPECT_FALSE(api::IsTrue(rig.job.status.conditions, api::kFailed)) << reason;
    EXPECT_THAT(rig.Members(), SizeIs(2));
    EXPECT_EQ(rig.job.status.workers.restarts, 1);
    EXPECT_EQ(rig.Stats().lost, 1);
    EXPECT_EQ(rig.Stats().left, 0);
  }
}

TEST(ScriptJob, AScriptThatDiesBehindAWrapperBeforeItConnectsIsReplaced) {
  JobRig rig(1, 10'000, /*scripted=*/true);
  ASSERT_TRUE(rig.RunUntil(5s, [&] { return rig.Members().size() == 1; }));
  rig.starts_workers = false;
  rig.job.spec.workers.replicas = 2;
  rig.Reconcile();
  rig.pods.at("digits-1-0").state = WorkerPod::State::kSucceeded;
  rig.Reconcile();
  EXPECT_EQ(rig.job.status.workers.restarts, 1);
  EXPECT_TRUE(rig.pods.contains("digits-1-1"));
}

TEST(ScriptJob, FailsWhenScriptsRaiseBehindAWrapperAfterTheirResults) {
  JobRig rig(1, 2, /*scripted=*/true);
  for (int i = 0; i < 3; ++i) {
    ASSERT_TRUE(rig.RunUntil(30s, [&] { return Finalizer(rig) != nullptr; })) << i;
    EndBehindWrapper(rig, *Finalizer(rig), std::string(api::kScriptFailed) + "OSError: full");
    rig.Run(100ms);
  }
  const api::Condition* failed = api::FindCondition(rig.job.status.conditions, api::kFailed);
  EXPECT_EQ(failed->reason, "FinalizeFailed");
  EXPECT_THAT(failed->message,
              ::testing::EndsWith("exit code 0, but its script has failed: OSError: full"));
  EXPECT_FALSE(rig.job.status.result);
}

TEST(ScriptJob, AScriptThatLeavesIsReplaced) {
  JobRig rig(2, 10'000, /*scripted=*/true);
  ASSERT_TRUE(rig.RunUntil(5s, [&] { return rig.Members().size() == 2; }));
  proto::WorkerMessage leave;
  leave.mutable_leave()->set_script_left(true);
  rig.workers[0]->Say(rig.coordinator, leave);
  rig.End(*rig.workers[0]);
  rig.Run(2s);
  EXPECT_EQ(rig.workers.size(), 3u);
  EXPECT_EQ(rig.Members().size(), 2u);
  EXPECT_EQ(rig.job.status.workers.restarts, 0);
}

void SayThatItLeaves(JobRig& rig, FakeWorker& worker, const char* reason = api::kScriptLeaves) {
  proto::WorkerMessage leave;
  leave.mutable_leave()->set_script_left(true);
  leave.mutable_leave()->set_reason(reason);
  worker.Say(rig.coordinator, leave);
}

// The operator sees the end of its pod, while its stream is still open.
WorkerPod& ExitWithError(JobRig& rig, FakeWorker& worker) {
  worker.paused = true;
  WorkerPod& pod = rig.pods.at(worker.pod().name);
  pod.state = kFailed;
  pod.cause = "exit code 1: rank 0 ended with exit code 143";
  pod.finished = api::FormatWallTime(rig.wall);
  rig.Reconcile();
  return pod;
}

TEST(ScriptJob, AScriptThatIsMadeToExitHasNotFailedWhicheverIsSeenFirst) {
  for (const bool pod_first : {false, true}) {
    JobRig rig(2, 10'000, /*scripted=*/true);
    rig.job.spec.failure_policy.max_restarts = 0;
    ASSERT_TRUE(rig.RunUntil(5s, [&] { return rig.Members().size() == 2; }));
    FakeWorker& leaver = *rig.workers[0];
    if (pod_first) ExitWithError(rig, leaver);
    rig.Run(1s);
    SayThatItLeaves(rig, leaver);
    if (!pod_first) ExitWithError(rig, leaver);
    rig.Run(10s);
    EXPECT_THAT(rig.Members(), SizeIs(2)) << pod_first;
    EXPECT_EQ(rig.job.status.workers.restarts, 0);
    EXPECT_EQ(JudgeFailures(rig.Observe()).last, "");
    EXPECT_EQ(rig.Stats().lost, 0);
    ASSERT_THAT(rig.last.patch, SizeIs(1)) << "for the next leader";
    EXPECT_EQ(rig.last.patch[0].name, leaver.pod().name);
  }
}

TEST(ScriptJob, AScriptHasFailedIfItFailsAfterLeaveOrIsKilledOrItsSidecarSaysNothing) {
  const auto restarts = [](const auto& end) {
    JobRig rig(2, 10'000, /*scripted=*/true);
    EXPECT_TRUE(rig.RunUntil(5s, [&] { return rig.Members().size() == 2; }));
    end(rig, *rig.workers[0]);
    rig.Run(100ms);
    return rig.job.status.workers.restarts;
  };
  EXPECT_EQ(1, restarts([](JobRig& rig, FakeWorker& worker) {
              SayThatItLeaves(rig, worker, api::kScriptCalledLeave);
              ExitWithError(rig, worker);
            }));
  EXPECT_EQ(1, restarts([](JobRig& rig, FakeWorker& worker) {
              SayThatItLeaves(rig, worker);
              ExitWithError(rig, worker).killed = true;
              rig.Reconcile();
            }));
  EXPECT_EQ(1, restarts([](JobRig& rig, FakeWorker& worker) {
              ExitWithError(rig, worker);
              rig.Kill(worker);
            }));
  EXPECT_EQ(1, restarts([](JobRig& rig, FakeWorker& worker) {
              ExitWithError(rig, worker);
              worker.paused = false;  // the sidecar lives on
              rig.Run(8s);
            }));
}

TEST(ScriptJob, TheResultOfAScriptThatIsMadeToExitIsVoid) {
  for (const WorkerPod::State how : {kFailed, WorkerPod::State::kSucceeded}) {
    JobRig rig(2, 2, /*scripted=*/true);
    ASSERT_TRUE(rig.RunUntil(20s, [&] { return Finalizer(rig) != nullptr; }));
    FakeWorker* const first = Finalizer(rig);
    SayThatItLeaves(rig, *first);
    rig.Kill(*first);
    rig.pods.at(first->pod().name).state = how;
    ASSERT_TRUE(rig.RunUntil(5s, [&] { return Finalizer(rig) && Finalizer(rig) != first; }));
    EXPECT_FALSE(Succeeded(rig));
  }
}

TEST(ScriptJob, AScriptThatComesTooLateIsToldWhetherTheJobIsCompleteAndHasNotFailed) {
  for (const bool stops : {false, true}) {
    JobRig rig(2, stops ? 10'000 : 2, /*scripted=*/true);
    FakeWorker& late = *rig.workers[1];
    late.ignored = {proto::HubMessage::kStart};
    ASSERT_TRUE(rig.RunUntil(5s, [&] { return rig.Members().size() == 1; }));
    if (stops) rig.job.metadata.annotations[api::kStopRequestedAnnotation] = "true";
    ASSERT_TRUE(rig.RunUntil(20s, [&] { return late.stopped(); }));
    EXPECT_EQ(late.stop_reason, stops ? api::kJobStops : api::kNoNewWorkers);
    ExitWithError(rig, late);
    EXPECT_EQ(JudgeFailures(rig.Observe()).last, "");
  }
}

TEST(ScriptJob, IsStoppedIfItsScriptWasInterruptedJustBeforeTheLastBatchesWereDone) {
  Observed observed = JobOf(1);
  observed.job.spec.scripted = true;
  observed.job.metadata.annotations[api::kStopRequestedAnnotation] = "true";
  observed.pods = {{.name = "job-0-0", .uid = "p", .state = kFailed}};
  observed.coordinator.samples_used_up = true;
  coordinator::EndState& ending = observed.coordinator.ending;
  ending.cut_short = true;
  ending.final_result = {.pod = "job-0-0"};
  ending.scripts["job-0-0"] = {.pod_uid = "p", .leave_reason = api::kScriptEnded};
  MarkScriptEnds(observed);
  EXPECT_TRUE(FinalResult(observed));
  EXPECT_EQ(JudgeEnding(observed, JudgeFailures(observed)).value().reason, "Stopped");
}

TEST(ScriptJob, ANewLeaderDoesNotJudgeScriptsThatEndedBeforeIt) {
  Observed observed;
  observed.job.metadata = {.name = "job", .uid = "u"};
  observed.job.spec.scripted = true;
  observed.wall = *api::ParseWallTime("2026-05-01T12:01:00Z");
  observed.pods = {{.name = "job-0-0",
                    .state = WorkerPod::State::kSucceeded,
                    .created = "2026-05-01T12:00:00Z",
                    .finished = "2026-05-01T12:00:30Z"}};
  EXPECT_EQ(JudgeFailures(observed).ended_early, "job-0-0");
  observed.now = Time(1000s);
  observed.coordinator.taken_over_at = observed.now - 20s;
  EXPECT_EQ(JudgeFailures(observed).ended_early, "");
  observed.coordinator.taken_over_at = observed.now - 70s;
  EXPECT_EQ(JudgeFailures(observed).ended_early, "job-0-0");
  EXPECT_EQ(JudgeFailures(observed).restarts, 0);
}

TEST(ScriptJob, ItsPodsHaveSharedMemoryUnlessTheirTemplateSaysWhich) {
  api::TrainingJob job;
  job.metadata.name = "job";
  job.spec.scripted = true;
  job.spec.workers.pod_template = nlohmann::json::parse(
      R"({"spec": {"containers": [{"image": "mine", "command": ["python"]}]}})");
  const WorkerLaunch cluster{.coordinator_address = "hub:1", .pod_network = true};
  const nlohmann::json pod = MakeWorkerPod(job, {0, 0}, cluster);
  EXPECT_EQ(
      pod["spec"]["volumes"],
      nlohmann::json::parse(R"([{"name": "grapevine-shm", "emptyDir": {"medium": "Memory"}}])"));
  EXPECT_EQ(pod["spec"]["containers"][0]["volumeMounts"],
            nlohmann::json::parse(R"([{"name": "grapevine-shm", "mountPath": "/dev/shm"}])"));
  EXPECT_FALSE(
      MakeWorkerPod(job, {0, 0}, {.coordinator_address = "hub:1"})["spec"].contains("volumes"));
  for (const char* path : {"/dev/shm", "/dev/shm/"}) {
    job.spec.workers.pod_template["spec"]["containers"][0]["volumeMounts"] = {
        {{"name", "own"}, {"mountPath", path}}};
    EXPECT_FALSE(MakeWorkerPod(job, {0, 0}, cluster)["spec"].contains("volumes")) << path;
  }
  job.spec.scripted = false;
  job.spec.workers.pod_template["spec"]["containers"][0].erase("volumeMounts");
  EXPECT_FALSE(MakeWorkerPod(job, {0, 0}, cluster)["spec"].contains("volumes"));
}

// What a new leader finds of a job whose script has given its result to the last one.
Observed TakenOver(WorkerPod::State state) {
  Observed observed = JobOf(1);
  observed.job.spec.scripted = true;
  observed.job.status.progress.percent = 100;
  observed.job.status.result = api::ResultStatus{.accuracy = 0.9, .pod = "job-0-0"};
  observed.pods = {{.name = "job-0-0", .uid = "p", .state = state}};
  return observed;
}

TEST(ScriptJob, ANewLeaderKnowsTheResult) {
  const Decision waits = Decide(TakenOver(WorkerPod::State::kRunning));
  EXPECT_TRUE(waits.status.result);
  EXPECT_FALSE(api::IsTrue(waits.status.conditions, api::kSucceeded));
  EXPECT_THAT(waits.create, IsEmpty());
  EXPECT_THAT(waits.remove, IsEmpty());

  const Decision ends = Decide(TakenOver(WorkerPod::State::kSucceeded));
  EXPECT_TRUE(api::IsTrue(ends.status.conditions, api::kSucceeded));
  EXPECT_EQ(ends.status.result->accuracy, 0.9);

  const Decision goes_on = Decide(TakenOver(kFailed));
  EXPECT_FALSE(goes_on.status.result);
  EXPECT_THAT(goes_on.create, SizeIs(1));
}

class ScriptWithFullDisk : public testing::Test {
 protected:
  // The first `full` workers cannot write checkpoints.
  void Start(int workers, int full, bool default_path) {
    rig_ = std::make_unique<JobRig>(workers, 50, /*scripted=*/true);
    rig_->job.spec.checkpoint.path = "/c";
    if (default_path)
      rig_->job.metadata.annotations[api::kDefaultCheckpointPathAnnotation] = "true";
    for (int i = 0; i < full; ++i) rig_->workers[i]->disk = absl::ResourceExhaustedError("no room");
    ASSERT_TRUE(rig_->RunUntil(5s, [&] { return std::ssize(rig_->Members()) == workers; }));
  }
  void EndNextFinalizer() {
    ASSERT_TRUE(rig_->RunUntil(60s, [&] { return Finalizer(*rig_) != nullptr; }));
    const size_t finalizes = Finalizes(*rig_);
    rig_->Run(5s);
    EXPECT_EQ(Finalizes(*rig_), finalizes) << "two scripts never save at once";
    rig_->End(*Finalizer(*rig_));
    rig_->Run(1s);
  }
  // "Failed NotSaved"
  std::string State() const {
    const auto& conditions = rig_->job.status.conditions;
    const auto first = std::ranges::find(conditions, "True", &api::Condition::status);
    return first->type + " " + first->reason;
  }

  std::unique_ptr<JobRig> rig_;
};

TEST_F(ScriptWithFullDisk, FailsAlsoWithTheDefaultPath) {
  Start(2, 1, /*default_path=*/true);
  EndNextFinalizer();
  EXPECT_EQ(State(), "Failed NotSaved");
  EXPECT_THAT(api::FindCondition(rig_->job.status.conditions, api::kFailed)->message,
              testing::HasSubstr("the final model is not saved: pod digits-0-0 could not write"));
  EXPECT_EQ(Finalizes(*rig_), 1u);
}

TEST_F(ScriptWithFullDisk, FailsIfTheOperatorHasChosenTheVolume) {
  Start(1, 1, /*default_path=*/false);
  rig_->job.spec.path_is_chosen = true;
  EndNextFinalizer();
  EXPECT_EQ(State(), "Failed NotSaved");
}

TEST(ScriptJob, SucceedsWithAWarningIfNoNodeHasTheDefaultFolderOfARun) {
  Observed observed = TakenOver(WorkerPod::State::kSucceeded);
  observed.job.spec.checkpoint.path = "/c";
  EXPECT_FALSE(JudgeEnding(observed, {}).value().succeeded);
  observed.job.metadata.annotations[api::kDefaultCheckpointPathAnnotation] = "true";
  const Ending ending = JudgeEnding(observed, {}).value();
  EXPECT_TRUE(ending.succeeded);
  EXPECT_EQ(ending.reason, api::kNotSaved);
}

TEST_F(ScriptWithFullDisk, SaysThatAStopHasLostItsProgress) {
  Start(1, 1, /*default_path=*/true);
  rig_->job.metadata.annotations[api::kStopRequestedAnnotation] = "true";
  EndNextFinalizer();
  EXPECT_EQ(State(), "Failed NotSaved");
}

TEST_F(ScriptWithFullDisk, FailsIfTheUserHasSetThePath) {
  Start(1, 1, /*default_path=*/false);
  EndNextFinalizer();
  EXPECT_EQ(State(), "Failed NotSaved");
}

}  // namespace
}  // namespace grapevine::training_job
