// Members of given speeds work a job off that LeaseDispatcher divides.

#include <algorithm>
#include <deque>
#include <map>
#include <utility>
#include <vector>

#include "gtest/gtest.h"
#include "operator/coordinator/lease_dispatcher.h"

namespace grapevine::coordinator {
namespace {

class EvenSharesTest : public testing::Test {
 protected:
  static constexpr int64_t kSteps = 6000;
  static constexpr int64_t kWorld = 4;

  struct Held {
    uint64_t id = 0;
    int64_t size = 0;
    int64_t done = 0;
  };
  struct Trainer {
    double rate = 0;  // batches per second
    double ready = 0;
    int64_t steps = 0;
    std::deque<Held> leases;
    std::map<uint64_t, int64_t> done;  // since the last report
  };

  EvenSharesTest() {
    dispatcher_.SetWorld({.size = kWorld, .first_members = kWorld});
    dispatcher_.SetGranting(true, now_);
  }

  void Join(const std::vector<double>& rates) {
    for (const double rate : rates) {
      const MemberId id = trainers_.size() + 1;
      trainers_[id].rate = rate;
      dispatcher_.SetStep(id, 1);
      dispatcher_.AddMember(id, now_);
    }
  }

  // Returns the seconds that it took.
  double Train(Duration most = 1000s) {
    const Time begun = now_;
    for (int tick = 1; !dispatcher_.ledger().Finished() && now_ - begun < most; ++tick) {
      now_ += 100ms;
      for (auto& [id, trainer] : trainers_) {
        Work(trainer);
        if (tick % 10 == 0 || trainer.leases.empty()) Report(id, trainer);
      }
      dispatcher_.Tick(now_);
      for (const auto& [id, answer] : std::exchange(returns_, {})) {
        dispatcher_.OnReturn(id, answer, now_);
      }
    }
    return ToSeconds(now_ - begun);
  }

  std::vector<int64_t> Steps() const {
    std::vector<int64_t> steps;
    steps.reserve(trainers_.size());
    for (const auto& [id, trainer] : trainers_) steps.push_back(trainer.steps);
    return steps;
  }

  Time now_;
  std::map<MemberId, Trainer> trainers_;
  std::vector<std::pair<MemberId, topology::v1::LeaseReturn>> returns_;
  LeaseDispatcher dispatcher_{
      {.samples_per_epoch = kWorld * kSteps / 20,
       .batch_size = 1,
       .data_epochs = 20,
       .near_data_epoch = true,
       .step_batches = kWorld},
      [this](MemberId id, const HubMessage& message) { Receive(id, message); }};

 private:
  static void Work(Trainer& trainer) {
    trainer.ready = trainer.leases.empty() ? 0 : trainer.ready + trainer.rate / 10;
    for (; trainer.ready >= 1 && !trainer.leases.empty(); --trainer.ready, ++trainer.steps) {
      Held& lease = trainer.leases.front();
      trainer.done[lease.id] = ++lease.done;
      if (lease.done == lease.size) trainer.leases.pop_front();
    }
  }

  void Report(MemberId id, Trainer& trainer) {
    topology::v1::Report report;
    report.set_steps(trainer.steps);
    if (trainer.steps > 0) report.set_samples_per_second(trainer.rate);
    for (const auto& [lease, done] : std::exchange(trainer.done, {})) {
      topology::v1::LeaseProgress& progress = *report.add_leases();
      progress.set_lease(lease);
      progress.set_batches_done(done);
    }
    dispatcher_.OnReport(id, report, now_);
  }

  void Receive(MemberId id, const HubMessage& message) {
    std::deque<Held>& leases = trainers_[id].leases;
    if (message.has_lease()) {
      Held& held = leases.emplace_back(Held{.id = message.lease().lease()});
      for (const auto& each : message.lease().ranges()) {
        held.size += each.end_batch() - each.first_batch();
      }
    } else if (const auto held = std::ranges::find(leases, message.recall().lease(), &Held::id);
               held != leases.end()) {
      topology::v1::LeaseReturn answer;
      answer.set_lease(held->id);
      answer.set_batches_done(held->done);
      answer.set_first_unused(held->done);
      returns_.emplace_back(id, answer);
      leases.erase(held);
    }
  }
};

TEST_F(EvenSharesTest, MembersOfAboutOneSpeedMakeTheSameSteps) {
  Join({50, 52, 47, 51});
  EXPECT_LT(Train(), 1.01 * kSteps / 47);
  EXPECT_EQ(Steps(), std::vector<int64_t>(kWorld, kSteps));
}

TEST_F(EvenSharesTest, NobodyWaitsForASlowMember) {
  Join({50, 50, 5, 50});
  EXPECT_LT(Train(), 1.01 * kWorld * kSteps / 155);
}

TEST_F(EvenSharesTest, InAShortJobFastMembersStayNearASlowOneWhileSharesAreEven) {
  dispatcher_.SetWorld({.size = kWorld, .first_members = kWorld, .always_even = true});
  Join({3000, 3000, 300, 3000});
  Train(5s);
  EXPECT_GT(Steps()[2], 0);
  EXPECT_LE(Steps()[0], Steps()[2] + kSteps / progress::Shares::kParts);
}

TEST_F(EvenSharesTest, WaitingCostsATenthOfTheTimeAtMost) {
  Join({50, 50, 50, 41});
  EXPECT_LT(Train(), 1.1 * kWorld * kSteps / 191);
  EXPECT_LT(Steps()[3], kSteps);
}

TEST_F(EvenSharesTest, ASettingMakesThemWaitForIt) {
  dispatcher_.SetWorld({.size = kWorld, .first_members = kWorld, .always_even = true});
  Join({50, 50, 10});
  Train(2 * LeaseDispatcher::kStartWait);
  Join({50});
  Train();
  EXPECT_EQ(Steps(), std::vector<int64_t>(kWorld, kSteps));
}

TEST_F(EvenSharesTest, TheFirstMembersWaitForTheOthersOnlyForAWhile) {
  Join({50, 50, 50});
  Train(LeaseDispatcher::kStartWait - 1s);
  EXPECT_EQ(Steps(), std::vector<int64_t>(3, 0));
  Train();
  EXPECT_TRUE(dispatcher_.ledger().Finished());
}

TEST_F(EvenSharesTest, EachBatchCountsOnceIfMembersComeAndGo) {
  Join({50, 50, 50, 50});
  Train(20s);
  Join({50});
  Train(20s);
  dispatcher_.RemoveMember(2);
  dispatcher_.Release(2, now_);
  trainers_[2].leases.clear();
  Train();
  EXPECT_EQ(dispatcher_.ledger().samples_done(), kWorld * kSteps);
}

}  // namespace
}  // namespace grapevine::coordinator
