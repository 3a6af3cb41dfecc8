#include "cli/console/run_session.h"

#include "cli/console/summary.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace grapevine::console {
namespace {

using coordinator::JobStats;
using coordinator::Stage;
using ::testing::Contains;
using ::testing::ElementsAre;
using ::testing::EndsWith;
using ::testing::HasSubstr;
using ::testing::Not;

constexpr Time kStart{1000s};

api::TrainingJobStatus With(const char* type, const std::string& reason = "Because") {
  api::TrainingJobStatus status;
  status.conditions.push_back({.type = type, .status = "True", .reason = reason});
  return status;
}

// A session whose controls are noted and whose job has `members` workers in training.
class RunSessionTest : public ::testing::Test {
 protected:
  RunSession Session(const std::string& script) {
    api::TrainingJob job;
    job.metadata.name = "digits";
    job.spec.workers.replicas = 4;
    JobControls controls;
    controls.scale = [this](int replicas) {
      if (replicas > 8) return absl::InvalidArgumentError("maxReplicas is 8");
      calls_.push_back("scale " + std::to_string(replicas));
      return absl::OkStatus();
    };
    controls.kill = [this](const std::string& pod) {
      calls_.push_back("kill");
      faults_[hit_ = pod] = "killed";
      return absl::OkStatus();
    };
    controls.slow = [this](const std::string& pod, double factor) {
      calls_.push_back("slow " + std::to_string(static_cast<int>(factor)));
      faults_[hit_ = pod] = "slowed";
      return absl::OkStatus();
    };
    controls.pause = [this](const std::string& pod, double) {
      calls_.push_back("pause");
      faults_[hit_ = pod] = "paused";
      return absl::OkStatus();
    };
    controls.stop = [this] {
      calls_.push_back("stop");
      return absl::OkStatus();
    };
    controls.remove_first = [this](const std::string& pod) {
      calls_.push_back("first " + pod);
      return absl::OkStatus();
    };
    controls.state = [this](const std::string& pod) { return faults_[pod]; };
    return RunSession(job, *faults::ParseFaults(script), controls, kStart);
  }

  static JobStats Training(int members, double fraction) {
    JobStats stats;
    stats.stage = Stage::kTraining;
    stats.fraction = fraction;
    stats.joined = members;
    for (int i = 0; i < members; ++i) {
      stats.members.push_back({.id = static_cast<uint64_t>(i + 1),
                               .pod = "digits-" + std::to_string(i) + "-0",
                               .alive = true});
    }
    return stats;
  }

  // The same after the worker that was hit last is lost.
  JobStats Lost(int members, Time noticed) const {
    JobStats stats = Training(members, 0.2);
    stats.lost = 1;
    stats.changes.push_back(
        {.member = 1, .pod = hit_, .lost = true, .noticed = noticed, .published = noticed + 10ms});
    return stats;
  }

  std::vector<std::string> calls_;
  std::string hit_;                            // the pod that a verb hit last
  std::map<std::string, std::string> faults_;  // by pod
};

TEST_F(RunSessionTest, FiresEachEventOnceWhenItIsDue) {
  RunSession session = Session("50%:scale=6,2s:slow=1x10");
  session.Tick(kStart + 1s, Training(4, 0.1), With(api::kRunning));
  EXPECT_THAT(calls_, ElementsAre());
  session.Tick(kStart + 2s, Training(4, 0.2), With(api::kRunning));
  EXPECT_THAT(calls_, ElementsAre("slow 10"));
  session.Tick(kStart + 3s, Training(4, 0.5), With(api::kRunning));
  session.Tick(kStart + 4s, Training(4, 0.6), With(api::kRunning));
  EXPECT_THAT(calls_, ElementsAre("slow 10", "scale 6"));
}

TEST_F(RunSessionTest, WaitsWithAKillUntilThereIsAMember) {
  RunSession session = Session("0s:kill=1");
  session.Tick(kStart, JobStats{}, With(api::kInitialized));
  EXPECT_THAT(calls_, ElementsAre());
  session.Tick(kStart + 1s, Training(2, 0), With(api::kRunning));
  EXPECT_THAT(calls_, ElementsAre("kill"));
}

TEST_F(RunSessionTest, KillsTheSlowedToo) {
  RunSession session = Session("1s:slow=2x10,2s:slow=1x10,3s:kill=2");
  session.Tick(kStart + 1s, Training(2, 0.1), With(api::kRunning));
  session.Tick(kStart + 2s, Training(2, 0.2), With(api::kRunning));
  EXPECT_THAT(calls_, ElementsAre("slow 10", "slow 10")) << "nobody is slowed twice";
  session.Tick(kStart + 3s, Training(2, 0.3), With(api::kRunning));
  EXPECT_THAT(calls_, ElementsAre("slow 10", "slow 10", "kill", "kill"));
}

TEST_F(RunSessionTest, AKeyHitsThePodThatIsNamed) {
  RunSession session = Session("");
  session.Tick(kStart + 1s, Training(4, 0.1), With(api::kRunning));
  session.OnKey('s', kStart + 1s, "digits-2-0");
  session.OnKey('k', kStart + 1s, "digits-2-0");
  EXPECT_THAT(calls_, ElementsAre("slow 10", "kill"));
  EXPECT_EQ(hit_, "digits-2-0");
  session.OnKey('k', kStart + 1s, "digits-9-0");
  EXPECT_THAT(session.View(kStart + 1s).events.back(), HasSubstr("no matching worker"));
}

TEST_F(RunSessionTest, SaysHowSoonAKillWasNoticedAndPublished) {
  RunSession session = Session("1s:kill=1");
  session.Tick(kStart + 1s, Training(4, 0.1), With(api::kRunning));
  session.Tick(kStart + 2s, Lost(4, kStart + 1s + 250ms), With(api::kRunning));
  const files::EventRecord event = session.MakeOutcome(kStart + 3s).events.at(0);
  EXPECT_DOUBLE_EQ(event.at.value(), 1);
  EXPECT_DOUBLE_EQ(event.noticed_after.value(), 0.25);
  EXPECT_DOUBLE_EQ(event.published_after.value(), 0.01);
}

TEST_F(RunSessionTest, APauseThatNobodyNoticedHasNoPartInALaterKill) {
  RunSession session = Session("1s:pause=1x2,5s:kill=1");
  session.Tick(kStart + 1s, Training(1, 0.1), With(api::kRunning));
  session.Tick(kStart + 5s, Training(1, 0.2), With(api::kRunning));
  session.Tick(kStart + 6s, Lost(1, kStart + 5s + 250ms), With(api::kRunning));
  const std::vector<files::EventRecord> events = session.MakeOutcome(kStart + 7s).events;
  EXPECT_FALSE(events.at(0).noticed_after.has_value());
  EXPECT_DOUBLE_EQ(events.at(1).noticed_after.value(), 0.25);
}

TEST_F(RunSessionTest, AKillDuringAPauseIsWhatItsWorkerIsLostBy) {
  RunSession session = Session("1s:pause=1x60,2s:kill=1");
  session.Tick(kStart + 1s, Training(1, 0.1), With(api::kRunning));
  session.Tick(kStart + 2s, Training(1, 0.2), With(api::kRunning));
  session.Tick(kStart + 3s, Lost(1, kStart + 2s + 250ms), With(api::kRunning));
  const std::vector<files::EventRecord> events = session.MakeOutcome(kStart + 4s).events;
  EXPECT_FALSE(events.at(0).noticed_after.has_value());
  EXPECT_DOUBLE_EQ(events.at(1).noticed_after.value(), 0.25);
}

TEST_F(RunSessionTest, APauseIsNoticedBeforeItIsOver) {
  RunSession session = Session("1s:pause=1x20");
  session.Tick(kStart + 1s, Training(1, 0.1), With(api::kRunning));
  session.Tick(kStart + 7s, Lost(1, kStart + 6s), With(api::kRunning));
  EXPECT_DOUBLE_EQ(session.MakeOutcome(kStart + 8s).events.at(0).noticed_after.value(), 5);
}

TEST_F(RunSessionTest, DoesNotTakeAnotherMembersLossForItsOwn) {
  RunSession session = Session("1s:kill=1");
  session.Tick(kStart + 1s, Training(1, 0.1), With(api::kRunning));
  JobStats stats = Training(1, 0.2);
  stats.lost = 1;
  stats.changes.push_back({.member = 9, .pod = "other", .lost = true, .noticed = kStart + 2s});
  session.Tick(kStart + 2s, stats, With(api::kRunning));
  EXPECT_FALSE(session.MakeOutcome(kStart + 3s).events.at(0).noticed_after.has_value());
}

TEST_F(RunSessionTest, AnEventThatNeverFiredMakesASucceededJobExitWithOne) {
  RunSession session = Session("99s:kill=1");
  session.Tick(kStart + 1s, Training(4, 1), With(api::kSucceeded));
  EXPECT_TRUE(session.over());
  EXPECT_EQ(session.ExitStatus(), 1);
  EXPECT_FALSE(session.MakeOutcome(kStart + 1s).events.at(0).at.has_value());
}

TEST_F(RunSessionTest, WarnsOfASuccessWithoutTheFinalCheckpoint) {
  RunSession session = Session("");
  api::TrainingJobStatus status = With(api::kSucceeded, api::kNotSaved);
  status.conditions[0].message = "training is complete; the final model is not saved";
  session.Tick(kStart, Training(4, 1), status);
  EXPECT_EQ(session.MakeOutcome(kStart).warning, "the final model is not saved");
}

TEST_F(RunSessionTest, TellsOfAJobThatDoesNotLearn) {
  RunSession session = Session("");
  const auto news = [&session] {
    int warnings = 0;
    for (const std::string& line : session.TakeLines(output::Style::kPlain)) {
      warnings += line.contains("warning: the loss is high");
    }
    return warnings;
  };
  api::TrainingJobStatus doubtful = With(api::kRunning, api::kNotLearning);
  doubtful.conditions[0].message = "the loss is high";
  session.Tick(kStart, Training(4, 0.5), With(api::kRunning));
  EXPECT_EQ(news(), 0);
  session.Tick(kStart, Training(4, 0.5), doubtful);
  session.Tick(kStart, Training(4, 0.6), doubtful);
  EXPECT_EQ(news(), 1);
  session.Tick(kStart, Training(4, 0.7), With(api::kRunning));
  session.Tick(kStart, Training(4, 0.8), doubtful);
  EXPECT_EQ(news(), 1) << "after it had learned again";

  session.Tick(kStart, Training(4, 1), With(api::kSucceeded));
  EXPECT_EQ(session.MakeOutcome(kStart).warning, "");
  doubtful.conditions[0].type = api::kSucceeded;
  session.Tick(kStart, Training(4, 1), doubtful);
  EXPECT_EQ(session.MakeOutcome(kStart).warning, "the loss is high");
}

TEST_F(RunSessionTest, ReportsTheFinalAverageOnce) {
  RunSession session = Session("");
  JobStats stats = Training(4, 1);
  stats.meeting = api::Meeting{.way = api::Meeting::Way::kTree, .seconds = 8.5};
  session.Tick(kStart, stats, With(api::kRunning));
  session.Tick(kStart, stats, With(api::kRunning));
  EXPECT_THAT(session.TakeLines(output::Style::kPlain),
              Contains(HasSubstr("met after 8.5 s, by the tree")).Times(1));
}

TEST_F(RunSessionTest, WarnsIfTheFinalAverageFails) {
  RunSession session = Session("");
  api::TrainingJobStatus status = With(api::kSucceeded, api::kModelsApart);
  status.conditions[0].message = "done; a had not met";
  status.conditions.push_back(
      {.type = api::kModelsApart, .status = "True", .message = "a had not met"});
  session.Tick(kStart, Training(4, 1), status);
  session.Tick(kStart, Training(4, 1), status);
  EXPECT_THAT(session.TakeLines(output::Style::kPlain),
              Contains(HasSubstr("warning: a had not met")).Times(1));
  EXPECT_EQ(session.MakeOutcome(kStart).warning, "done; a had not met");
}

TEST_F(RunSessionTest, TellsWhatWorkersWarnOf) {
  RunSession session = Session("");
  api::TrainingJobStatus status = With(api::kSucceeded);
  status.conditions.push_back(
      {.type = api::kWorkerWarning, .status = "True", .message = "1 sample is grey"});
  session.Tick(kStart, Training(4, 1), status);
  session.Tick(kStart, Training(4, 1), status);
  EXPECT_EQ(std::ranges::count_if(session.TakeLines(output::Style::kPlain),
                                  [](const std::string& line) {
                                    return line.ends_with("warning: 1 sample is grey");
                                  }),
            1);
  EXPECT_EQ(session.MakeOutcome(kStart).warning, "1 sample is grey");
}

TEST_F(RunSessionTest, NamesAnUnhealthyWorkerWhileItRunsAndInTheLastLines) {
  RunSession session = Session("");
  const std::string suspect = "digits-1-0 on node b is suspect (Stalled): for 9 s";
  api::TrainingJobStatus status = With(api::kRunning);
  status.unhealthy_workers = {{2, "digits-1-0", "b", api::kStalled, "for 9 s"}};
  status.conditions.push_back({.type = api::kWorkerWarning,
                               .status = "True",
                               .message = "1 sample is grey; unhealthy workers: " + suspect});
  session.Tick(kStart, Training(4, 0.5), status);
  session.Tick(kStart, Training(4, 0.6), status);
  EXPECT_THAT(session.TakeLines(output::Style::kPlain),
              ElementsAre(EndsWith("warning: worker " + suspect), EndsWith("now training"),
                          EndsWith("warning: 1 sample is grey")));
  EXPECT_EQ(session.View(kStart).members[1].state, "unhealthy");
  EXPECT_THAT(StatusLines(session.View(kStart)), Contains(suspect));
  EXPECT_THAT(Render(session.View(kStart), 100, 30),
              Contains(::testing::Field(&Line::text, suspect)));

  status.unhealthy_workers[0].state = api::kRecovered;
  session.Tick(kStart, Training(4, 0.7), status);
  const std::string recovered = "worker digits-1-0 on node b has recovered (Stalled): for 9 s";
  EXPECT_THAT(session.TakeLines(output::Style::kTerminal),
              ElementsAre(EndsWith("s  " + recovered)));
  EXPECT_EQ(session.View(kStart).members[1].state, "training");
  EXPECT_EQ(session.View(kStart).newest_suspect, "");
  EXPECT_THAT(Summary(session.MakeOutcome(kStart), files::RunFolder("none"), output::Style::kPlain),
              HasSubstr("\nwarning: 1 sample is grey\nwarning: " + recovered + "\n"));
}

TEST_F(RunSessionTest, SaysThatAJobHasDivergedWhileItRunsAndAtItsEnd) {
  RunSession session = Session("");
  api::TrainingJobStatus status = With(api::kRunning, api::kDiverged);
  status.conditions[0].message = "training has diverged";
  status.conditions.push_back(
      {.type = api::kDiverged, .status = "True", .message = "training has diverged"});
  session.Tick(kStart, Training(4, 0.5), status);
  session.Tick(kStart, Training(4, 0.6), status);
  EXPECT_THAT(session.TakeLines(output::Style::kPlain),
              Contains(EndsWith("warning: training has diverged")).Times(1));
  EXPECT_EQ(session.View(kStart).state, "Diverged");
  status.conditions[0].type = api::kSucceeded;
  status.conditions[0].message = "training is complete; training has diverged";
  session.Tick(kStart, Training(4, 1), status);
  EXPECT_EQ(session.MakeOutcome(kStart).warning, "training has diverged");
  EXPECT_EQ(session.MakeOutcome(kStart).diverged, "training has diverged");
  status.conditions[0].type = api::kFailed;
  session.Tick(kStart, Training(4, 1), status);
  EXPECT_EQ(session.MakeOutcome(kStart).message, "training has diverged");
}

TEST_F(RunSessionTest, AJobThatSucceedsStillTellsOfAScriptThatFailed) {
  RunSession session = Session("");
  coordinator::JobStats stats = Training(4, 1);
  stats.left = 1;
  stats.changes = {{.member = 2, .pod = "digits-1-0", .reason = "its script has failed: KeyError"}};
  session.Tick(kStart, stats, With(api::kSucceeded));
  EXPECT_EQ(session.MakeOutcome(kStart).warning, "digits-1-0: its script has failed: KeyError");
}

TEST_F(RunSessionTest, ExitStatusFollowsTheJob) {
  RunSession session = Session("");
  session.Tick(kStart, Training(4, 1), With(api::kSucceeded));
  EXPECT_EQ(session.ExitStatus(), 0);
  session.Tick(kStart, Training(4, 1), With(api::kFailed, "TooManyRestarts"));
  EXPECT_EQ(session.ExitStatus(), 1);
  for (const char* bad_input : {"InvalidDevice", "InvalidDataset"}) {
    session.Tick(kStart, Training(4, 1), With(api::kFailed, bad_input));
    EXPECT_EQ(session.ExitStatus(), 2) << bad_input;
  }
  session.Tick(kStart, Training(4, 1), With(api::kFailed, "Stopped"));
  EXPECT_EQ(session.ExitStatus(), 130);
  EXPECT_EQ(session.MakeOutcome(kStart).result, files::JobResult::kStopped);
}

TEST_F(RunSessionTest, KeysScaleKillSlowAndStop) {
  RunSession session = Session("");
  session.Tick(kStart, Training(4, 0.1), With(api::kRunning));
  for (char key : std::string("+-ksqx")) session.OnKey(key, kStart + 1s);
  EXPECT_THAT(calls_, ElementsAre("scale 5", "scale 4", "kill", "slow 10", "stop"));
  EXPECT_EQ(session.MakeOutcome(kStart + 1s).events.size(), 4u);
}

TEST_F(RunSessionTest, AKeyThatIsHeldKillsOneWorker) {
  RunSession session = Session("");
  session.Tick(kStart, Training(4, 0.1), With(api::kRunning));
  session.OnTerminalKey('k', kStart);
  for (Time now = kStart + 660ms; now < kStart + 10s; now += 30ms) session.OnTerminalKey('k', now);
  EXPECT_THAT(calls_, ElementsAre("kill"));
}

TEST_F(RunSessionTest, NoKeyKillsTheLastWorkerEvenBeforeTheOthersAreMissed) {
  RunSession session = Session("");
  session.Tick(kStart, Training(2, 0.1), With(api::kRunning));
  for (const char* pod : {"digits-0-0", "digits-1-0"}) session.OnKey('k', kStart, pod);
  EXPECT_THAT(calls_, ElementsAre("kill"));
  EXPECT_THAT(session.View(kStart).events.back(), HasSubstr("no other worker has the model"));
}

TEST_F(RunSessionTest, KeysRestoreTheSpeedAndRemoveTheWorkerThatIsNamed) {
  RunSession session = Session("");
  session.Tick(kStart, Training(4, 0.1), With(api::kRunning));
  session.OnKey('s', kStart);
  session.OnKey('r', kStart);
  session.OnKey('-', kStart, "digits-9-0");
  session.OnKey('-', kStart, "digits-1-0");
  EXPECT_THAT(calls_, ElementsAre("slow 10", "slow 1", "first digits-1-0", "scale 3"));
}

TEST_F(RunSessionTest, ARefusedScaleIsSaidAndLeavesTheGoal) {
  RunSession session = Session("");
  session.Tick(kStart, Training(4, 0.1), With(api::kRunning));
  for (int i = 0; i < 6; ++i) session.OnKey('+', kStart + 1s);
  EXPECT_EQ(session.View(kStart + 1s).desired_workers, 8);
  EXPECT_THAT(session.TakeLines(output::Style::kPlain), Contains(HasSubstr("maxReplicas is 8")));
}

TEST_F(RunSessionTest, FiresNothingDuringTheFinalAverageOrAfterAStop) {
  RunSession finishing = Session("5s:kill=1");
  JobStats stats = Training(4, 1);
  stats.stage = Stage::kFinishing;
  finishing.Tick(kStart + 6s, stats, With(api::kRunning));
  EXPECT_THAT(calls_, ElementsAre());
  RunSession stopping = Session("5s:kill=1");
  stopping.RequestStop(kStart);
  stopping.RequestStop(kStart);
  stopping.Tick(kStart + 6s, Training(4, 0.5), With(api::kRunning));
  EXPECT_THAT(calls_, ElementsAre("stop"));
}

TEST_F(RunSessionTest, PrintsEvaluationsAndShowsTheLatest) {
  RunSession session = Session("");
  JobStats stats = Training(2, 0.1);
  stats.evaluations.push_back({.member = 1, .loss = 0.5, .accuracy = 0.75});
  session.Tick(kStart, stats, With(api::kRunning));
  EXPECT_THAT(session.TakeLines(output::Style::kPlain),
              Contains(HasSubstr("accuracy 75.00% loss 0.5000")));
  const RunView view = session.View(kStart);
  EXPECT_EQ(view.accuracy, 0.75);
  EXPECT_THAT(view.events, Not(Contains(HasSubstr("accuracy"))));
  // A small job has many in a second: then only a better one is news.
  const auto turn = [&](Duration after, double accuracy) {
    stats.evaluations.push_back({.member = 2, .loss = 0.4, .accuracy = accuracy});
    session.Tick(kStart + after, stats, With(api::kRunning));
    return session.TakeLines(output::Style::kPlain);
  };
  EXPECT_THAT(turn(100ms, 0.74), Not(Contains(HasSubstr("accuracy"))));
  EXPECT_THAT(turn(200ms, 0.8), Contains(HasSubstr("accuracy 80.00%")));
  EXPECT_THAT(turn(300ms, 0.8), Not(Contains(HasSubstr("accuracy"))));
  EXPECT_THAT(turn(2s, 0.7), Contains(HasSubstr("accuracy 70.00%")));
}

TEST_F(RunSessionTest, ShowsTheRateOfExchangesAsTheCoordinatorMeasuresIt) {
  RunSession session = Session("");
  JobStats stats = Training(2, 0.1);
  stats.exchanges_per_second = 12.5;
  session.Tick(kStart, stats, With(api::kRunning));
  EXPECT_EQ(session.View(kStart).exchanges_per_second, 12.5);
}

TEST_F(RunSessionTest, TellsOfASlowLinkOnceForEachEncoding) {
  RunSession session = Session("");
  JobStats stats = Training(2, 0.1);
  const auto news = [&](const api::ExchangeStatus& exchange) {
    stats.exchange = exchange;
    session.Tick(kStart, stats, With(api::kRunning));
    return session.TakeLines(output::Style::kPlain);
  };
  EXPECT_THAT(news({"Float32", 0, 1}), Not(Contains(HasSubstr("link"))));
  EXPECT_THAT(news({"Delta3", 19.5, 2}), ElementsAre(HasSubstr("19.5 Mbit/s")));
  EXPECT_THAT(news({"Delta3", 18, 2}), ElementsAre());
}

TEST_F(RunSessionTest, TheLiveViewLeavesOutDetailsWhateverTheirText) {
  RunSession session = Session("");
  session.Add(kStart, {.text = "a", .plain = "b", .kind = output::Kind::kDetail});
  session.Add(kStart + 1s, output::Warning("grapevine join failed"));
  EXPECT_THAT(session.View(kStart).events, ElementsAre("   1.0s  warning: grapevine join failed"));
  EXPECT_THAT(session.TakeLines(output::Style::kPlain),
              ElementsAre("   0.0s  b", "   1.0s  warning: grapevine join failed"));
}

// Programs parse these lines.
TEST_F(RunSessionTest, PrintsFaultsAndStagesInTheReleasedPlainForm) {
  RunSession session = Session("1s:scale=6,1s:kill=1");
  session.Tick(kStart + 1s, Training(1, 0.1), With(api::kRunning));
  session.RequestStop(kStart + 2s);
  EXPECT_THAT(
      session.TakeLines(output::Style::kPlain),
      ElementsAre("   1.0s  now training", "   1.0s  scale=6 (was 4)",
                  "   1.0s  kill=1: digits-0-0",
                  "   2.0s  stopping: the models are averaged, then a checkpoint is written"));
}

TEST_F(RunSessionTest, ATerminalDoesNotShowThatWorkersLeaveAfterTraining) {
  for (const output::Style style : {output::Style::kTerminal, output::Style::kPlain}) {
    RunSession session = Session("");
    JobStats stats = Training(2, 1);
    stats.stage = Stage::kFinalizing;
    stats.left = 1;
    stats.changes = {{.member = 2, .pod = "b", .reason = "its script has ended"}};
    session.Tick(kStart, stats, With(api::kRunning));
    EXPECT_THAT(session.TakeLines(style),
                Contains(HasSubstr(" left: ")).Times(style == output::Style::kPlain ? 1 : 0));
  }
}

TEST_F(RunSessionTest, AnotherWorkerIsNotTheChiefWhileItWaitsForTheFirst) {
  RunSession session = Session("");
  const auto chief_at = [&](Duration time, uint64_t named, int lost = 0) {
    JobStats stats = Training(2, 0.1);
    stats.chief = named;
    stats.lost = lost;
    session.Tick(kStart + time, stats, With(api::kRunning));
    return session.chief();
  };
  EXPECT_EQ(chief_at(0s, 2), "");
  EXPECT_EQ(chief_at(1s, 1), "digits-0-0");
  EXPECT_EQ(chief_at(2s, 2, /*lost=*/1), "digits-1-0");
  EXPECT_EQ(chief_at(5s, 2), "digits-1-0");
}

TEST_F(RunSessionTest, TellsEachChangeOnce) {
  RunSession session = Session("");
  JobStats stats = Training(2, 0.1);
  stats.changes.push_back(
      {.member = 1, .pod = "a", .joined = true, .reason = "ready", .noticed = kStart});
  stats.changes.push_back({.member = 2,
                           .pod = "b",
                           .joined = true,
                           .reason = "ready",
                           .device = "NVIDIA H200, 140 GiB",
                           .noticed = kStart});
  session.Tick(kStart, stats, With(api::kRunning));
  const auto lines = session.TakeLines(output::Style::kPlain);
  EXPECT_THAT(lines, Contains(HasSubstr("member 1 (a) joined: ready, on the CPU")));
  EXPECT_THAT(lines, Contains(HasSubstr("member 2 (b) joined: ready, on NVIDIA H200, 140 GiB")));
  session.Tick(kStart + 1s, stats, With(api::kRunning));
  EXPECT_THAT(session.TakeLines(output::Style::kPlain), ElementsAre());
}

}  // namespace
}  // namespace grapevine::console
