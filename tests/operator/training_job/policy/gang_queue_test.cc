#include "operator/training_job/policy/gang_queue.h"

#include <algorithm>
#include <map>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "fmt/format.h"
#include "gtest/gtest.h"

namespace grapevine::training_job {
namespace {

class GangQueueTest : public ::testing::Test {
 protected:
  // Jobs are the older the earlier they are added.
  GangDemand& Blocked(const std::string& job, int32_t held, int32_t minimum) {
    return demands_[job] = {.created = std::to_string(added_++),
                            .minimum = minimum,
                            .held = held,
                            .blocked = true,
                            .can_give_way = true};
  }
  // Who gives way to whom after `time`: "b>a c>a ".
  std::string After(Duration time) {
    std::string ways;
    for (const Time end = now_ + time; now_ <= end; now_ += 1s) {
      for (const auto& [job, need] : demands_) gang_queue_.Report({"", job}, need, now_);
    }
    now_ -= 1s;
    for (const auto& [job, need] : demands_) {
      if (const auto to = gang_queue_.Report({"", job}, need, now_))
        ways += job + ">" + to->name + " ";
    }
    return ways;
  }

  GangQueue gang_queue_;
  Time now_{1000s};
  std::map<std::string, GangDemand> demands_;
  int added_ = 0;
};

TEST_F(GangQueueTest, OthersGiveWayToTheOldestUntilItTrains) {
  Blocked("b", 1, 2);
  Blocked("a", 1, 2);
  EXPECT_EQ(After(GangQueue::kDebounce - 1s), "");
  EXPECT_EQ(After(1s), "a>b ");
  demands_["a"].held = 0;
  demands_["a"].blocked = demands_["b"].blocked = false;
  demands_["b"].held = 2;
  EXPECT_EQ(After(10s), "a>b ");
  demands_["b"].trains = true;
  EXPECT_EQ(After(0s), "");
}

TEST_F(GangQueueTest, AJobWhoseMinimumDoesNotFitIsSkipped) {
  Blocked("a", 1, 4);
  Blocked("b", 1, 3);
  EXPECT_EQ(After(1000s), "");
  Blocked("c", 1, 2);
  EXPECT_EQ(After(GangQueue::kDebounce), "a>b c>b ");
}

TEST_F(GangQueueTest, AJobAloneKeepsItsPods) {
  Blocked("a", 3, 4);
  Blocked("starting", 1, 2).blocked = false;
  EXPECT_EQ(After(1000s), "");
}

TEST_F(GangQueueTest, AJobThatCannotGiveWayKeepsItsPodsAndMayGetTheReservation) {
  Blocked("a", 1, 2);
  Blocked("b", 1, 2).can_give_way = false;
  EXPECT_EQ(After(GangQueue::kDebounce), "a>b ");
}

TEST_F(GangQueueTest, AJobWithoutCapacityGivesWayOnlyOnceItTakesSome) {
  Blocked("a", 1, 2);
  Blocked("b", 1, 2);
  Blocked("c", 0, 2);
  EXPECT_EQ(After(GangQueue::kDebounce), "b>a ");
  demands_["b"].held = 0;
  demands_["c"].held = 1;
  EXPECT_EQ(After(0s), "b>a c>a ");
}

TEST_F(GangQueueTest, AJobThatGetsItsMinimumWhileItSavesKeepsIt) {
  Blocked("a", 1, 2);
  Blocked("b", 1, 2);
  EXPECT_EQ(After(GangQueue::kDebounce), "b>a ");
  demands_["b"].held = 2;
  demands_["b"].blocked = false;
  EXPECT_EQ(After(0s), "");
}

TEST_F(GangQueueTest, AReservationEndsWithItsJob) {
  Blocked("a", 1, 2);
  Blocked("b", 1, 2);
  EXPECT_EQ(After(GangQueue::kDebounce), "b>a ");
  demands_.erase("a");
  gang_queue_.Report({"", "a"}, std::nullopt, now_);
  EXPECT_EQ(After(0s), "");
}

TEST_F(GangQueueTest, AFailedReservationPassesToTheNextJob) {
  Blocked("a", 1, 2);
  Blocked("b", 1, 2);
  EXPECT_EQ(After(GangQueue::kDebounce), "b>a ");
  demands_["b"].held = 0;
  demands_["b"].leaving = 1;
  EXPECT_EQ(After(2 * GangQueue::kStartTimeout), "b>a ") << "the capacity is not free yet";
  demands_["b"].leaving = 0;
  EXPECT_EQ(After(GangQueue::kStartTimeout), "");
  demands_["b"].held = 1;
  EXPECT_EQ(After(GangQueue::kDebounce), "a>b ");
  EXPECT_EQ(After(GangQueue::kMaxReservation), "") << "the pods of a never go";
}

// Jobs on pools of nodes, in steps of a second. The scheduler places single pods in random order,
// and pods take some time to end.
class CrowdedCluster {
 public:
  struct Job {
    size_t pool = 0;
    int32_t replicas = 0;
    int arrival = 0;
    int work = 0;  // seconds of training that are left
    GangDemand need;
    bool gives = false;
    int gave = 0;  // how often
  };

  CrowdedCluster(unsigned seed, int pools) : random_(seed) {
    for (int i = 0; i < pools; ++i) room_.push_back(Draw(1, 8));
    for (int i = Draw(2, 8); i > 0; --i) {
      const int minimum = Draw(1, 6);
      const int arrival = Draw(0, 1) * Draw(0, 200);
      jobs.push_back({.pool = static_cast<size_t>(Draw(0, pools - 1)),
                      .replicas = minimum + Draw(0, 2),
                      .arrival = arrival,
                      .work = Draw(1, 100),
                      .need = {.created = fmt::format("{:03}", arrival),
                               .minimum = minimum,
                               .can_give_way = minimum > 1}});
    }
  }

  // Whether a job is left that the cluster has capacity for.
  bool HasWork() const {
    return std::ranges::any_of(
        jobs, [&](const Job& job) { return job.work > 0 && job.need.minimum <= room_[job.pool]; });
  }

  // Returns whether a job trained, or one is yet to come.
  bool Step() {
    ++second_;
    Schedule();
    bool busy = false;
    for (size_t i = 0; i < jobs.size(); ++i) {
      Job& job = jobs[i];
      GangDemand& need = job.need;
      if (need.leaving > 0 && Draw(0, 1) == 0) --need.leaving;
      need.trains = need.held >= need.minimum;
      need.blocked = !need.trains && !job.gives && Free(job.pool) == 0;
      busy |= need.trains || second_ < job.arrival;
      if (need.trains) --job.work;
      const auto wanted = IsThere(job) ? std::optional(need) : std::nullopt;
      const bool gives =
          gang_queue_.Report({"", std::to_string(i)}, wanted, Time(second_ * 1s)).has_value();
      EXPECT_FALSE(gives && (need.trains || !need.can_give_way));
      if (gives && !job.gives) ++job.gave;
      job.gives = gives;
      if (gives || job.work == 0) need.leaving += std::exchange(need.held, 0);
    }
    return busy;
  }

  std::vector<Job> jobs;

 private:
  int Draw(int least, int most) {
    return least + static_cast<int>(random_() % static_cast<unsigned>(most - least + 1));
  }
  bool IsThere(const Job& job) const { return second_ >= job.arrival && job.work > 0; }
  int32_t Free(size_t pool) const {
    int32_t free = room_[pool];
    for (const Job& job : jobs) free -= job.pool == pool ? job.need.held + job.need.leaving : 0;
    return free;
  }
  void Schedule() {
    for (int attempt = 0; attempt < 16; ++attempt) {
      Job& job = jobs[random_() % jobs.size()];
      if (IsThere(job) && !job.gives && job.need.held < job.replicas && Free(job.pool) > 0) {
        ++job.need.held;
      }
    }
  }

  std::mt19937 random_;
  std::vector<int32_t> room_;
  GangQueue gang_queue_;
  int second_ = 0;
};

TEST(GangQueueOfAnyJobs, OnEqualNodesCapacityIsIdleForUnderAMinuteAndNoJobFlaps) {
  for (unsigned seed = 0; seed < 1000; ++seed) {
    CrowdedCluster cluster(seed, 1);
    for (int idle = 0; cluster.HasWork(); idle = cluster.Step() ? 0 : idle + 1) {
      ASSERT_LT(idle, 60) << "seed " << seed;
    }
    for (int second = 0; second < 1000; ++second) cluster.Step();
    // A job gives way at most once to each other job.
    for (const auto& job : cluster.jobs) ASSERT_LT(job.gave, std::ssize(cluster.jobs)) << seed;
  }
}

TEST(GangQueueOfAnyJobs, OnMixedNodesAllFinishThatCanAndFailedReservationsBecomeRare) {
  for (unsigned seed = 0; seed < 40; ++seed) {
    CrowdedCluster cluster(seed, 3);
    for (int second = 0; cluster.HasWork(); ++second) {
      ASSERT_LT(second, 3600) << "seed " << seed;
      cluster.Step();
    }
    for (int second = 0; second < 3 * 3600; ++second) cluster.Step();
    // Four hours allow nine reservations for each job.
    for (const auto& job : cluster.jobs) ASSERT_LE(job.gave, 9 * std::ssize(cluster.jobs)) << seed;
  }
}

}  // namespace
}  // namespace grapevine::training_job
