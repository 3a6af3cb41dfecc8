#include "operator/training_job/pods/pod_reader.h"

#include <string>

#include "api/labels.h"
#include "gtest/gtest.h"
#include "operator/training_job/decide.h"
#include "operator/training_job/pods/make_pod.h"
#include "operator/training_job/policy/failure_policy.h"
#include "tests/operator/training_job/observed_job.h"

namespace grapevine::training_job {
namespace {

using nlohmann::json;

json Ended(int code) { return {{"terminated", {{"exitCode", code}}}}; }
json Running() { return {{"running", json::object()}}; }

// As the operator makes it, with a log shipper that an injector has put in front.
json PodWith(const std::string& phase, const json& worker, const json& shipper) {
  api::TrainingJob job;
  job.metadata.name = "job";
  job.metadata.uid = "u";
  json pod = MakeWorkerPod(job, {0, 0}, {.coordinator_address = "h", .pod_network = true});
  pod["metadata"]["uid"] = "p";
  pod["status"] = {
      {"phase", phase},
      {"containerStatuses",
       {{{"name", "shipper"}, {"state", shipper}}, {{"name", "worker"}, {"state", worker}}}}};
  return pod;
}

// The same whether or not it comes from the cache.
WorkerPod Read(json pod) {
  const auto read = ReadWorkerPod(pod, "u");
  TrimWorkerPod(pod);
  const auto trimmed = ReadWorkerPod(pod, "u");
  EXPECT_EQ(read->state, trimmed->state);
  EXPECT_EQ(read->lingers, trimmed->lingers);
  EXPECT_EQ(read->disrupted, trimmed->disrupted);
  EXPECT_EQ(read->cause, trimmed->cause);
  EXPECT_EQ(read->problem, trimmed->problem);
  return *trimmed;
}

TEST(ReadWorkerPod, KnowsWhatAnEarlierLeaderHasExcusedAndWhatNoLeaderMay) {
  json pod = PodWith("Failed", Ended(143), Ended(0));
  EXPECT_FALSE(Read(pod).killed);
  json evicted = pod;
  evicted["status"]["reason"] = "Evicted";
  EXPECT_TRUE(Read(evicted).killed);
  EXPECT_TRUE(Read(PodWith("Failed", Ended(137), Ended(0))).killed);
  pod["metadata"]["annotations"][kEndedInOrderAnnotation] = "true";
  EXPECT_EQ(Read(pod).state, WorkerPod::State::kSucceeded);
  EXPECT_EQ(Read(pod).excuse, WorkerPod::Excuse::kRecorded);
}

TEST(ReadWorkerPod, APodIsNotReadyWhileItIsStarting) {
  json pod = PodWith("Running", Running(), Running());
  pod["status"]["conditions"] = json::parse(R"([{"type": "Ready", "status": "True"}])");
  EXPECT_TRUE(Read(pod).starting);
  EXPECT_FALSE(Read(pod).ready);
  pod["metadata"]["labels"].erase(kStartingLabel);
  EXPECT_TRUE(Read(pod).ready);
}

TEST(ReadWorkerPod, TheWorkersOwnContainerDecidesWhetherItHasFailed) {
  using State = WorkerPod::State;
  EXPECT_EQ(Read(PodWith("Running", Running(), Running())).state, State::kRunning);
  EXPECT_EQ(Read(PodWith("Running", Running(), Ended(1))).state, State::kRunning);
  EXPECT_EQ(Read(PodWith("Running", Ended(1), Running())).state, State::kFailed);
  EXPECT_EQ(Read(PodWith("Running", Ended(0), Running())).state, State::kSucceeded);
  EXPECT_EQ(Read(PodWith("Failed", Ended(0), Ended(2))).state, State::kSucceeded);
  EXPECT_EQ(Read(PodWith("Failed", Ended(3), Ended(2))).cause, "exit code 3");
  json evicted = PodWith("Failed", Ended(0), Ended(0));
  evicted["status"]["reason"] = "Evicted";
  EXPECT_EQ(Read(evicted).state, State::kFailed);
}

TEST(ReadWorkerPod, APodOfAnEarlierReleaseIsJudgedByItsPhase) {
  json pod = PodWith("Running", Ended(1), Running());
  pod["metadata"]["annotations"].erase(kWorkerContainerAnnotation);
  EXPECT_EQ(Read(pod).state, WorkerPod::State::kRunning);
  EXPECT_FALSE(Read(pod).lingers);
  pod["status"]["phase"] = "Failed";
  EXPECT_EQ(Read(pod).state, WorkerPod::State::kFailed);
}

TEST(ReadWorkerPod, AWorkerThatDiesBesideAnotherContainerIsReplacedAndThePodEnded) {
  Observed observed = JobOf(1);
  json pod = PodWith("Running", Ended(1), Running());
  observed.pods = {Read(pod)};
  Decision decision = Decide(observed);
  ASSERT_EQ(decision.create.size(), 1u);
  EXPECT_EQ(decision.create[0].incarnation, 1);
  EXPECT_EQ(decision.status.workers.restarts, 1);
  ASSERT_EQ(decision.end.size(), 1u);
  EXPECT_EQ(decision.end[0].uid, "p");
  EXPECT_TRUE(decision.remove.empty());  // its log is to stay

  // What becomes of it then.
  pod["spec"]["activeDeadlineSeconds"] = kEndPodSeconds;
  observed.pods = {Read(pod)};
  EXPECT_TRUE(Decide(observed).end.empty());
  pod["status"]["phase"] = "Failed";
  pod["status"]["reason"] = "DeadlineExceeded";
  EXPECT_EQ(Read(pod).state, WorkerPod::State::kFailed);
  EXPECT_EQ(Read(pod).cause, "exit code 1");
  EXPECT_FALSE(Read(pod).disrupted);
  pod["status"]["containerStatuses"][1]["state"] = Ended(0);
  EXPECT_EQ(Read(pod).state, WorkerPod::State::kSucceeded);
}

TEST(ReadWorkerPod, WhatAKubeletRefusesHasNotFailed) {
  struct Case {
    const char* reason;
    bool disrupted;
  };
  for (const Case& each :
       {Case{"TopologyAffinityError", true}, Case{"OutOfnvidia.com/gpu", true},
        Case{"OutOfcpu", true}, Case{"InvalidNodeInfo", true}, Case{"NodeAffinity", true},
        Case{"UnexpectedAdmissionError", true}, Case{"Evicted", true}, Case{"", false},
        Case{"DeadlineExceeded", false}, Case{"SysctlForbidden", false}}) {
    json pod = PodWith("Failed", {}, {});
    pod["status"]["reason"] = each.reason;
    EXPECT_EQ(Read(pod).disrupted, each.disrupted) << each.reason;
    pod["status"].erase("containerStatuses");
    EXPECT_EQ(Read(pod).disrupted, each.disrupted) << each.reason;
    pod["status"]["initContainerStatuses"] = {{{"name", "i"}, {"state", Ended(1)}}};
    EXPECT_FALSE(Read(pod).disrupted) << each.reason;
  }
}

json EndedPod(const std::string& message, int code = 1) {
  const json end = {{"exitCode", code}, {"reason", "Error"}, {"message", message}};
  return PodObject({{"phase", code == 0 ? "Succeeded" : "Failed"},
                    {"containerStatuses", {{{"state", {{"terminated", end}}}}}}});
}

TEST(ReadWorkerPod, TheCauseUnderTorchrunIsThatOfTheFirstRankThatFailed) {
  const auto cause = [](const std::string& before, const std::string& code,
                        const std::string& traceback = "To enable traceback see: ...\n") {
    return Read(EndedPod(before + R"(E1225 18:50:01.1 77 api.py:984] failed (exitcode: 1)
Traceback (most recent call last):
  File "/v/bin/torchrun", line 8, in <module>
    sys.exit(main())
torch.distributed.elastic.multiprocessing.errors.ChildFailedError:
============================================================
Failures:
[1]:
  rank      : 0 (local_rank: 0)
  exitcode  : -15 (pid: 78)  (SIGTERM)
------------------------------------------------------------
Root Cause (first observed failure):
[0]:
  time      : 2026-05-01_12:00:01
  rank      : 1 (local_rank: 1)
  exitcode  : )" + code + " (pid: 79)\n  error_file: <N/A>\n  traceback : " +
                         traceback + "====================\n"))
        .cause;
  };
  const std::string both =
      "[rank1]: Traceback (most recent call last):\n[rank1]:   File \"a.py\", line 3\n"
      "[rank1]: KeyError: 'x'\n"
      "[rank0]: Traceback (most recent call last):\n[rank0]:   File \"a.py\", line 4\n"
      "[rank0]: RuntimeError: Connection closed by peer\n";
  EXPECT_EQ(cause(both, "1"), "exit code 1: rank 1: KeyError: 'x'");
  EXPECT_EQ(cause(both, "-9"), "exit code 1: rank 1 got signal 9");
  EXPECT_EQ(cause("Traceback (most recent call last):\n  File \"a.py\"\nImportError: b\n", "1"),
            "exit code 1: rank 1: ImportError: b");
  EXPECT_EQ(cause("", "1", "Traceback (most recent call last):\n    File \"a.py\"\n  OSError: c\n"),
            "exit code 1: rank 1: OSError: c");
  EXPECT_EQ(cause("", "3"), "exit code 1: rank 1 ended with exit code 3");
}

TEST(ReadWorkerPod, TheCauseOfALaunchersFailureIsTheExceptionOfItsChild) {
  const std::string traceback = "Traceback (most recent call last):\n  File \"a.py\", line 3\n";
  const std::string launcher = traceback + "subprocess.CalledProcessError: status 1\n";
  EXPECT_EQ(Read(EndedPod(traceback + "KeyError: 'x'\n" + launcher)).cause,
            "exit code 1: child process: KeyError: 'x'");
  EXPECT_EQ(Read(EndedPod("loading\n" + launcher)).cause,
            "exit code 1: subprocess.CalledProcessError: status 1");
}

TEST(ReadWorkerPod, APortThatIsInUseGetsARemedy) {
  const std::string cause = Read(EndedPod("DistNetworkError: port: 23461, name: EADDRINUSE")).cause;
  EXPECT_TRUE(cause.ends_with("`torchrun --standalone`, or let it choose a free port")) << cause;
}

TEST(ReadWorkerPod, ItRunsSinceTheWorkersOwnContainerHasStarted) {
  const std::string time = "2026-05-01T12:00:00Z";
  const json started = {{"running", {{"startedAt", time}}}};
  EXPECT_EQ(Read(PodWith("Running", started, Running())).running_since, api::ParseWallTime(time));
  EXPECT_FALSE(Read(PodWith("Pending", json::object(), started)).running_since);
}

TEST(ReadWorkerPod, TheCauseOfAFailureIsTheLastThingThatItSaid) {
  const auto cause = [](const json& object) { return Read(object).cause; };
  EXPECT_EQ(cause(EndedPod("2026-05-01T12:00:00.123Z info  fine\n"
                           "2026-05-01T12:00:01.123Z error loss not finite job=a/b member=3\n"
                           "2026-05-01T12:00:02.123Z warn  the hub is away\n")),
            "exit code 1: loss not finite");
  EXPECT_EQ(cause(EndedPod("first\nno such file\n\n")), "exit code 1: no such file");
  EXPECT_EQ(cause(EndedPod("KeyError: 'x'\n2026-05-01T12:00:00.123Z info  trained on 7 samples\n")),
            "exit code 1: KeyError: 'x'");
  EXPECT_EQ(cause(EndedPod("2026-05-01T12:00:00.123Z info  training\n", 137)),
            "exit code 137 (SIGKILL)");
  EXPECT_EQ(cause(EndedPod("2026-05-01T12:00:01.123Z error refused job=a/b member=3\n"
                           "Traceback (most recent call last):\n"
                           "  File \"train.py\", line 3, in <module>\n"
                           "    int('x')\n"
                           "    ^^^^^^^^\n"
                           "ValueError: invalid literal\n"
                           "2026-05-01T12:00:02.123Z warn  the script has ended\n")),
            "exit code 1: ValueError: invalid literal");
  EXPECT_EQ(cause(EndedPod("    int('x')\nValueError: cut off above\n\n")),
            "exit code 1: ValueError: cut off above");
  EXPECT_EQ(cause(EndedPod("Traceback (most recent call last):\n  File")), "exit code 1:   File");
  // Of a long one only the end is kept, and a library may say something after it.
  EXPECT_EQ(cause(EndedPod("e 7, in f6\n    return f5()\n  File \"frames.py\", line 2, in f0\n"
                           "    raise ValueError\nValueError: expected 3 channels, found 4\n"
                           "logger: find this run's files in ./runs\n")),
            "exit code 1: ValueError: expected 3 channels, found 4");
  EXPECT_EQ(cause(EndedPod("")), "exit code 1");
  EXPECT_EQ(cause(EndedPod("", 139)), "exit code 139 (SIGSEGV)");
  EXPECT_EQ(cause(EndedPod(std::string(10'000, 'x'))), "exit code 1: " + std::string(400, 'x'));
  std::string euros;
  for (int i = 0; i < 200; ++i) euros += "\xE2\x82\xAC";
  EXPECT_EQ(cause(EndedPod(euros)), "exit code 1: " + euros.substr(0, 399));
  EXPECT_EQ(cause(EndedPod("gone", 0)), "");
  json pod = EndedPod("", 137);
  pod["status"]["containerStatuses"][0]["state"]["terminated"]["reason"] = "OOMKilled";
  EXPECT_EQ(cause(pod), "OOMKilled: exit code 137 (SIGKILL)");
  json& containers = pod["status"]["containerStatuses"];
  containers.insert(containers.begin(), {{"state", {{"running", {}}}}});
  containers.insert(containers.begin(), {{"state", {{"terminated", {{"exitCode", 0}}}}}});
  EXPECT_EQ(cause(pod), "OOMKilled: exit code 137 (SIGKILL)");
  pod["status"]["reason"] = "Evicted";
  pod["status"]["containerStatuses"] = json::array();
  EXPECT_EQ(cause(pod), "Evicted");
  pod["status"] = {{"phase", "Failed"}, {"containerStatuses", {3, {{"state", 7}}}}};
  EXPECT_EQ(cause(pod), "");
}

TEST(ReadWorkerPod, WhatTheClusterTookIsDisruptedAndNotAFailure) {
  struct Case {
    const char* reason;
    const char* condition;
    const char* condition_status;
    bool disrupted;
  };
  for (const Case& each :
       {Case{"Evicted", "DisruptionTarget", "True", true},
        // For its own use of storage.
        Case{"Evicted", "Ready", "False", false}, Case{"Preempting", "Ready", "False", true},
        Case{"NodeLost", "Ready", "False", true}, Case{"NodeShutdown", "Ready", "False", true},
        Case{"Terminated", "Ready", "False", true}, Case{"", "DisruptionTarget", "True", true},
        Case{"", "DisruptionTarget", "False", false},
        Case{"DeadlineExceeded", "Ready", "False", false}, Case{"evicted", "Ready", "False", false},
        Case{"", "Ready", "True", false}}) {
    json object = EndedPod("", 137);
    object["status"]["reason"] = each.reason;
    object["status"]["conditions"] = {
        {{"type", each.condition}, {"status", each.condition_status}}};
    TrimWorkerPod(object);
    Observed observed = JobOf(1);
    observed.pods = {*ReadWorkerPod(object, "u")};
    EXPECT_EQ(observed.pods[0].disrupted, each.disrupted) << each.reason << each.condition;
    EXPECT_EQ(JudgeFailures(observed).restarts, each.disrupted ? 0 : 1)
        << each.reason << each.condition;
  }
}

TEST(ReadWorkerPod, AnEvictedPodEndedWhenItsConditionsLastChanged) {
  json object = EndedPod("", 137);
  object["status"]["containerStatuses"] = json::array();
  object["status"]["conditions"] = {
      {{"type", "PodScheduled"},
       {"status", "False"},
       {"lastTransitionTime", "2026-05-01T13:00:00Z"}},
      {{"type", "Ready"}, {"status", "False"}, {"lastTransitionTime", "2026-05-01T12:00:00Z"}},
      {{"type", "DisruptionTarget"},
       {"status", "True"},
       {"lastTransitionTime", "2026-05-01T12:00:05Z"}}};
  EXPECT_EQ(ReadWorkerPod(object, "u")->finished, "2026-05-01T12:00:05Z");
  TrimWorkerPod(object);
  EXPECT_EQ(ReadWorkerPod(object, "u")->finished, "2026-05-01T12:00:05Z");
  object["status"]["phase"] = "Running";
  EXPECT_EQ(ReadWorkerPod(object, "u")->finished, "");
  object["status"] = {{"phase", "Failed"}};
  EXPECT_EQ(ReadWorkerPod(object, "u")->finished, "");
}

// Anybody may write a label; the next incarnation is counted from it.
TEST(ReadWorkerPod, NumbersThatNoneOfOursHasAreNotRead) {
  api::TrainingJob job;
  job.metadata = {.name = "job", .uid = "u"};
  json object = MakeWorkerPod(job, {2, 1}, {.coordinator_address = "hub:1"});
  for (const char* label : {api::kSlotLabel, api::kIncarnationLabel}) {
    json& number = object["metadata"]["labels"][label];
    const std::string before = number;
    for (const char* wrong : {"-1", "2147483647", "4294967295", "9223372036854775807", "1e3"}) {
      number = wrong;
      EXPECT_FALSE(ReadWorkerPod(object, "u")) << label << " " << wrong;
    }
    number = before;
    EXPECT_TRUE(ReadWorkerPod(object, "u"));
  }
}

TEST(ReadWorkerPod, PassesOverPodsOfOthersAndWithoutLabels) {
  json pod = PodObject({{"phase", "Running"}});
  const auto found = ReadWorkerPod(pod, "u");
  ASSERT_TRUE(found.has_value());
  EXPECT_EQ(found->state, WorkerPod::State::kRunning);
  EXPECT_FALSE(ReadWorkerPod(pod, "other").has_value());
  pod["metadata"]["labels"][api::kSlotLabel] = "two";
  EXPECT_FALSE(ReadWorkerPod(pod, "u").has_value());
}

TEST(ReadWorkerPod, PassesOverMalformedPods) {
  for (const char* text : {"3", "{}", R"({"metadata":{"ownerReferences":7}})",
                           R"({"metadata":{"ownerReferences":[{"uid":"u","controller":true}]}})"}) {
    EXPECT_FALSE(ReadWorkerPod(json::parse(text), "u")) << text;
  }
}

TEST(ReadWorkerPod, NamesTheInitContainerThatHasFailed) {
  const json waiting = {{"waiting", {{"reason", "PodInitializing"}}}};
  json failed = Ended(1);
  failed["terminated"].update({{"reason", "Error"},
                               {"message", "downloading\nno such bucket\n"},
                               {"finishedAt", "2024-01-01T00:00:05Z"}});
  json pod = PodWith("Failed", waiting, waiting);
  pod["status"]["initContainerStatuses"] = {{{"name", "proxy"}, {"state", Ended(143)}},
                                            {{"name", "folders"}, {"state", Ended(0)}},
                                            {{"name", "data"}, {"state", failed}},
                                            {{"name", "later"}, {"state", waiting}}};
  const WorkerPod read = Read(pod);
  EXPECT_EQ(read.state, WorkerPod::State::kFailed);
  EXPECT_EQ(read.cause, "init container data: exit code 1: no such bucket");
  EXPECT_EQ(read.finished, "2024-01-01T00:00:05Z");
}

TEST(ReadWorkerPod, ASidecarThatIsKilledAfterTheWorkerIsNotTheCause) {
  json pod = PodWith("Failed", Ended(3), Ended(0));
  pod["status"]["initContainerStatuses"] = {{{"name", "proxy"}, {"state", Ended(143)}}};
  EXPECT_EQ(Read(pod).cause, "exit code 3");
}

}  // namespace
}  // namespace grapevine::training_job
