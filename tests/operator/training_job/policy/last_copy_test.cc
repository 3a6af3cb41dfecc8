#include "operator/training_job/policy/last_copy.h"

#include <random>

#include "base/log.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "operator/training_job/policy/checkpoint_policy.h"
#include "operator/training_job/policy/elasticity.h"
#include "operator/training_job/status/job_status.h"
#include "tests/operator/training_job/job_rig.h"
#include "tests/operator/training_job/observed_job.h"
#include "tests/short_tests.h"

namespace grapevine::training_job {
namespace {

using ::testing::ElementsAre;

class LastCopy : public ::testing::Test {
 protected:
  static constexpr int kMayGo = -1;
  static constexpr int kWaits = 0;

  LastCopy() {
    observed_.job.spec.checkpoint.path = "/c";
    coordinator_.unsaved = true;
    coordinator_.leases_recalled_since = observed_.now;
    Pass(0s);
  }
  // kMayGo, kWaits, or the member that is asked.
  int Verdict(const std::set<MemberId>& staying = {}) {
    coordinator::Directives directives;
    if (!SaveLastCopy(observed_, staying, directives)) return kMayGo;
    return directives.write_checkpoint ? static_cast<int>(directives.write_checkpoint->member)
                                       : kWaits;
  }
  void Pass(Duration time) {
    observed_.now += time;
    for (auto* views : {&coordinator_.registrants, &coordinator_.departed}) {
      for (coordinator::RegistrantView& view : *views) view.rules.last_report = observed_.now;
    }
  }
  void Ask(MemberId member) {
    coordinator_.saving.tried_at = observed_.now;
    coordinator_.saving.request = {.member = member, .since = observed_.now};
  }
  coordinator::RegistrantView& LetFirstDepart() {
    coordinator_.departed.push_back(coordinator_.registrants.front());
    coordinator_.registrants.erase(coordinator_.registrants.begin());
    coordinator_.departed.back().rules.member = false;
    return coordinator_.departed.back();
  }

  Observed observed_ = Training({3, 5});
  coordinator::Snapshot& coordinator_ = observed_.coordinator;
};

TEST_F(LastCopy, IsSavedOnlyIfSomethingWouldBeLost) {
  EXPECT_EQ(Verdict(), 3);
  EXPECT_EQ(Verdict({5}), kMayGo);
  coordinator_.unsaved = false;
  EXPECT_EQ(Verdict(), kMayGo);
  coordinator_.registrants[0].awaited = true;
  EXPECT_EQ(Verdict(), kWaits) << "a new leader does not know yet";
  observed_.job.spec.checkpoint.path = "";
  EXPECT_EQ(Verdict(), kMayGo);
}

TEST_F(LastCopy, TheChiefIsAskedFirst) {
  coordinator_.chief = 5;
  EXPECT_EQ(Verdict(), 5);
  coordinator_.saving.unwritten = {.member = 5, .tries = 1};
  EXPECT_EQ(Verdict(), 3);
}

TEST_F(LastCopy, AWorkerThatStaysDoesNotCountIfItIsLessHealthyOrCannotSave) {
  const coordinator::RegistrantView healthy = coordinator_.registrants[0];
  const auto verdict_if = [&](const auto& change) {
    change(coordinator_.registrants[0] = healthy);
    return Verdict({3});
  };
  EXPECT_EQ(verdict_if([](auto& view) { view.stalled = true; }), 5);
  EXPECT_EQ(verdict_if([](auto& view) { view.suspect = true; }), 5);
  EXPECT_EQ(verdict_if([](auto& view) { view.rules.lacks_checkpoints = true; }), 5);
  EXPECT_EQ(verdict_if([](auto& view) { view.rules.leaving = "killed"; }), 5);
  EXPECT_EQ(verdict_if([](auto& view) { view.rules.last_report -= membership::kSilence; }), 5);
}

TEST_F(LastCopy, AWorkerThatLeavesSavesUntilANewMemberHasLoadedTheModel) {
  LetFirstDepart().has_model = true;
  EXPECT_EQ(Verdict({5}), 3);
  coordinator_.registrants[0].has_model = true;
  EXPECT_EQ(Verdict({5}), kMayGo);
}

TEST_F(LastCopy, WaitsForTheCurrentBatchesButNotLongInAGracePeriod) {
  coordinator_.leases_out = true;
  Pass(kRecallLimitOfLeavers);
  EXPECT_EQ(Verdict(), kWaits);
  LetFirstDepart();
  EXPECT_EQ(Verdict(), 3);
  coordinator_.departed.clear();
  Pass(kRecallLimit - kRecallLimitOfLeavers);
  EXPECT_EQ(Verdict(), 5);
  coordinator_.leases_recalled_since.reset();
  EXPECT_EQ(Verdict(), kWaits);
}

TEST_F(LastCopy, MayGoOnceACheckpointFromAfterTheRecallIsWritten) {
  coordinator_.saving = {.written_at = observed_.now, .tried_at = observed_.now - 1s};
  EXPECT_EQ(Verdict(), 3);
  Pass(1s);
  Ask(3);
  EXPECT_EQ(Verdict(), kWaits);
  coordinator_.saving.request.reset();
  EXPECT_EQ(Verdict(), 3) << "the writer has gone";
  coordinator_.saving.written_at = observed_.now;
  EXPECT_EQ(Verdict(), kMayGo);
}

TEST_F(LastCopy, AnotherWorkerIsAskedIfOneFailsHangsOrIsLost) {
  Ask(3);
  coordinator_.registrants[0].rules.broken_since = observed_.now - membership::kBrokenStream;
  EXPECT_EQ(Verdict(), 5);
  coordinator_.registrants[0].rules.broken_since.reset();
  Pass(kLastCheckpointLimit);
  EXPECT_EQ(Verdict(), 5);
  coordinator_.saving.unwritten = {.member = 3, .tries = 1};
  EXPECT_EQ(Verdict(), kMayGo) << "they both hang";
  coordinator_.saving.request.reset();
  EXPECT_EQ(Verdict(), 5);
  coordinator_.registrants[0].connected = coordinator_.registrants[1].connected = false;
  EXPECT_EQ(Verdict(), kWaits) << "they may come back";
  coordinator_.registrants[0].connected = true;
  coordinator_.saving.unwritten->tries = kMostTries;
  EXPECT_EQ(Verdict(), kMayGo);
}

TEST_F(LastCopy, AnOldRequestHasItsTimeFromTheRecall) {
  coordinator_.registrants.pop_back();
  Ask(3);
  Pass(2 * kLastCheckpointLimit);
  coordinator_.leases_recalled_since = observed_.now;
  EXPECT_EQ(Verdict(), kWaits);
}

TEST_F(LastCopy, AUserWhoStopsTheJobDoesNotWaitForStalledWorkers) {
  coordinator_.registrants[0].stalled = coordinator_.registrants[1].stalled = true;
  EXPECT_EQ(Verdict(), 3);
  observed_.job.metadata.annotations[api::kStopRequestedAnnotation] = "true";
  EXPECT_EQ(Verdict(), kMayGo);
  coordinator_.registrants[1].stalled = false;
  EXPECT_EQ(Verdict(), 5);
}

TEST_F(LastCopy, AWorkerThatWasReleasedIsNeverAsked) {
  coordinator::RegistrantView& leaver = LetFirstDepart();
  coordinator::Directives directives;
  ReleaseLeavers(observed_, /*trains_on=*/false, directives);
  EXPECT_THAT(directives.release, testing::IsEmpty()) << "it may save when it gets SIGTERM";
  ReleaseLeavers(observed_, /*trains_on=*/true, directives);
  EXPECT_THAT(directives.release, ElementsAre(3));
  coordinator_.registrants.clear();
  EXPECT_EQ(Verdict(), 3);
  leaver.released = true;
  EXPECT_EQ(Verdict(), kMayGo);
}

TEST(Unfreezing, RestartsSeveralWorkersAfterACheckpointAndTellsTheirSuccessors) {
  for (const int replicas : {1, 2}) {
    JobRig rig(replicas, 100'000, /*scripted=*/true);
    rig.job.spec.checkpoint.path = "/c";
    rig.Run(3s);
    proto::WorkerMessage message = *rig.workers[0]->Report();
    message.mutable_report()->set_unfrozen("c");
    rig.workers[0]->Say(rig.coordinator, message);
    rig.Reconcile();
    EXPECT_THAT(rig.last.remove, testing::IsEmpty());
    rig.Run(10s);
    ASSERT_EQ(rig.workers.size(), replicas == 1 ? 1u : 4u);
    EXPECT_EQ(rig.Members().size(), static_cast<size_t>(replicas));
    EXPECT_EQ(rig.job.status.workers.restarts, 0);
    if (replicas == 1) continue;
    EXPECT_EQ(rig.workers[2]->starts.at(0).from(), proto::Start::FROM_CHECKPOINT);
    EXPECT_EQ(rig.workers[2]->unfrozen(), "c");
  }
}

// A job with a volume, to which anything happens. Its workers need some seconds to start and to
// write a checkpoint, which fits their grace period.
class UnluckyJob {
 public:
  explicit UnluckyJob(uint64_t seed) : random_(seed), rig_(1, 100'000, seed % 2 == 0) {
    rig_.starts_workers = rig_.ends_deleted_pods = false;
    rig_.workers.front()->Disconnect(&rig_.coordinator);  // Step starts all
    rig_.workers.clear();
    rig_.job.spec.checkpoint = {.path = "/c", .every_seconds = static_cast<int32_t>(5 + Draw(60))};
    rig_.job.spec.workers.replicas = static_cast<int32_t>(1 + Draw(4));
    rig_.job.spec.failure_policy.max_restarts = static_cast<int32_t>(2 + Draw(30));
  }

  void Live() {
    for (int i = 0; i < 10 && !over(); ++i) {
      Run(Draw(3) == 0 ? Draw(20) : Draw(400));
      Happen();
    }
    rig_.job.spec.suspend = false;
    rig_.job.spec.active_deadline_seconds = 1;
    rig_.Reconcile();
    for (int i = 0; i < 100 && !over(); ++i) Run(50);
    EXPECT_TRUE(over());
    for (const auto& worker : rig_.workers) EXPECT_FALSE(worker->refused());
    if (!lost_without_notice_) {
      EXPECT_EQ(saved_, samples_);
    }
  }

  int saves_by_leavers = 0;
  int setbacks = 0;

 private:
  struct Process {
    FakeWorker* worker = nullptr;
    Time starts_at{};
    std::optional<Time> signal_at;
    bool has_left = false;
    bool ended = false;
    size_t answered = 0;  // of its requests for checkpoints
    std::optional<Time> written_at;
    int64_t last_known_samples = 0;  // of the job, while it was a member
  };

  uint64_t Draw(uint64_t below) { return random_() % below; }
  Time After(uint64_t most_ms) {
    return rig_.clock.Now() + static_cast<int64_t>(Draw(most_ms)) * 1ms;
  }
  bool over() const { return IsOver(rig_.job.status); }

  void Happen() {
    api::TrainingJobSpec& spec = rig_.job.spec;
    const uint64_t what = Draw(100);
    if (what < 12) {
      spec.workers.replicas = static_cast<int32_t>(1 + Draw(4));
    } else if (what < 24) {
      spec.workers.pod_template["metadata"]["name"] = Draw(1000);
    } else if (what < 32) {
      spec.suspend = !spec.suspend && what < 28;
    } else {
      const bool all = Draw(2) == 0;
      for (auto& [pod, process] : processes_) {
        if (process.worker == nullptr || process.ended || !(all || Draw(3) == 0)) continue;
        if (what < 44) {
          Kill(process);
        } else if (what < 72) {
          rig_.DeletePod(pod);  // as by a drain
        } else if (!process.signal_at) {
          process.signal_at = After(500);  // or an exception
        }
      }
    }
    rig_.Reconcile();
  }

  void Kill(Process& process) {
    rig_.Kill(*process.worker);
    process.ended = true;
    const coordinator::Snapshot now = rig_.coordinator.Observe(rig_.key());
    const auto has_model = [](const coordinator::RegistrantView& view) {
      return view.connected && view.rules.member;
    };
    const auto is_kept = [](const coordinator::RegistrantView& view) { return !view.released; };
    lost_without_notice_ |= std::ranges::none_of(now.registrants, has_model) &&
                            std::ranges::none_of(now.departed, is_kept);
  }

  void Run(uint64_t steps) {
    for (uint64_t i = 0; i < steps; ++i) {
      rig_.Step();
      const coordinator::Snapshot now = rig_.coordinator.Observe(rig_.key());
      if (now.samples < samples_) {
        EXPECT_TRUE(lost_without_notice_) << samples_ << " became " << now.samples;
        EXPECT_EQ(now.samples, saved_);
        ++setbacks;
      }
      if (now.samples != samples_ && now.graph->size() > 0) lost_without_notice_ = false;
      samples_ = now.samples;
      for (auto& [name, pod] : rig_.pods) Step(pod, now);
      if (std::erase_if(rig_.pods, [this](const auto& each) {
            const Process& process = processes_[each.first];
            return each.second.state == WorkerPod::State::kTerminating &&
                   (process.worker == nullptr || process.ended) && processes_.erase(each.first) > 0;
          }) > 0) {
        rig_.Reconcile();
      }
    }
  }

  void Step(WorkerPod& pod, const coordinator::Snapshot& now) {
    const auto [entry, is_new] = processes_.try_emplace(pod.name);
    Process& process = entry->second;
    if (is_new) {
      process.starts_at = After(3000);
      pod.template_hash = TemplateHash(rig_.job.spec.workers.pod_template);
    }
    const bool deleted = pod.state == WorkerPod::State::kTerminating;
    if (process.worker == nullptr) {
      if (deleted || rig_.clock.Now() < process.starts_at) return;
      process.worker = &rig_.StartWorker(pod.name);
      process.worker->disk = absl::DeadlineExceededError("Write answers instead");
    }
    FakeWorker& worker = *process.worker;
    if (process.ended) return;
    if (now.graph->Find(worker.member()) != nullptr) process.last_known_samples = now.samples;
    if (deleted && !process.signal_at) process.signal_at = After(500);
    if (worker.stopped()) return End(process, pod);
    Write(process);
    if (!process.signal_at || rig_.clock.Now() < *process.signal_at) return;
    EXPECT_LT(rig_.clock.Now() - *process.signal_at, 30s) << "its grace period is over";
    if (std::exchange(process.has_left, true)) return;
    worker.trains = false;
    rig_.Report(worker);
    const bool stays = worker.admitted();
    worker.Say(rig_.coordinator, worker.Leave(/*script_left=*/true, stays));
    if (!stays) End(process, pod);
  }

  void End(Process& process, WorkerPod& pod) {
    const WorkerPod::State before = pod.state;
    rig_.Kill(*process.worker);
    if (before == WorkerPod::State::kTerminating) pod.state = before;
    process.ended = true;
  }

  void Write(Process& process) {
    FakeWorker& worker = *process.worker;
    if (process.answered == worker.checkpoints.size()) return;
    if (!process.written_at) process.written_at = After(5000);
    if (rig_.clock.Now() < *process.written_at) return;
    process.written_at.reset();
    const proto::WriteCheckpoint& asked = worker.checkpoints[process.answered++];
    // Four workers train on so many samples between two reports.
    EXPECT_LE(asked.progress().samples() - process.last_known_samples, 4 * 2 * 640)
        << "its model is outdated";
    proto::WorkerMessage message;
    message.mutable_checkpoint_written()->set_id(asked.id());
    worker.Say(rig_.coordinator, message);
    if (rig_.coordinator.Observe(rig_.key()).checkpoint == asked.path()) {
      saved_ = asked.progress().samples();
    }
    saves_by_leavers += process.has_left ? 1 : 0;
  }

  std::mt19937_64 random_;
  JobRig rig_;
  std::map<std::string, Process> processes_;  // by pod
  int64_t samples_ = 0;
  int64_t saved_ = 0;
  bool lost_without_notice_ = false;  // the last copy, since the job has trained
};

TEST(LastCopySimulation, ProgressGoesBackOnlyAfterADeathWithoutNoticeAndThenToTheLastCheckpoint) {
  ASSERT_TRUE(StartLog({.level = "error"}).ok());
  const int jobs = ShortTests() ? 50 : 1000;
  int saves_by_leavers = 0;
  int setbacks = 0;
  for (int seed = 0; seed < jobs && !HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    UnluckyJob job(static_cast<uint64_t>(seed));
    job.Live();
    saves_by_leavers += job.saves_by_leavers;
    setbacks += job.setbacks;
  }
  EXPECT_GT(saves_by_leavers, jobs / 2);
  EXPECT_GT(setbacks, jobs / 20);
}

}  // namespace
}  // namespace grapevine::training_job
