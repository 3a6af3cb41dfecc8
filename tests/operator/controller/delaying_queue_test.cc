#include "operator/controller/delaying_queue.h"

#include <atomic>
#include <thread>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/manual_clock.h"
#include "tests/operator/controller/requests.h"

namespace grapevine::controller {
namespace {

using ::testing::ElementsAre;

class DelayingQueueTest : public ::testing::Test {
 protected:
  std::vector<std::string> TakeAll() {
    std::vector<std::string> names;
    while (queue_.waiting() > 0) {
      const std::optional<Taken> taken = queue_.Take();
      names.push_back(taken->request.name);
      queue_.Done(taken->request);
    }
    return names;
  }

  ManualClock clock_;
  DelayingQueue queue_{&clock_};
};

TEST_F(DelayingQueueTest, HandsOutWhenItIsTime) {
  queue_.AddAfter(kA, 50ms);
  EXPECT_THAT(TakeAll(), ElementsAre());
  clock_.Advance(49ms);
  EXPECT_THAT(TakeAll(), ElementsAre());
  clock_.Advance(1ms);
  EXPECT_THAT(TakeAll(), ElementsAre("a"));
  clock_.Advance(3600s);
  EXPECT_THAT(TakeAll(), ElementsAre());
}

TEST_F(DelayingQueueTest, OfTwoTimesTheEarlierWins) {
  queue_.AddAfter(kA, 50ms);
  queue_.AddAfter(kA, 20ms);
  queue_.AddAfter(kA, 70ms);
  clock_.Advance(20ms);
  EXPECT_THAT(TakeAll(), ElementsAre("a"));
  clock_.Advance(3600s);
  EXPECT_THAT(TakeAll(), ElementsAre());
}

TEST_F(DelayingQueueTest, HandsOutInTheOrderOfTimesNotOfAdditions) {
  queue_.AddAfter(kA, 2s);
  queue_.AddAfter(kB, 1s);
  clock_.Advance(2s);
  EXPECT_THAT(TakeAll(), ElementsAre("b", "a"));
}

TEST_F(DelayingQueueTest, AddsAtOnceWhatHasNoDelay) {
  queue_.AddAfter(kA, 0s);
  queue_.AddAfter(kB, -1s);
  EXPECT_THAT(TakeAll(), ElementsAre("a", "b"));
}

TEST_F(DelayingQueueTest, KeepsALaterTimeBesideAnImmediateAddition) {
  queue_.AddAfter(kA, 1s);
  queue_.Add(kA);
  EXPECT_THAT(TakeAll(), ElementsAre("a"));
  clock_.Advance(1s);
  EXPECT_THAT(TakeAll(), ElementsAre("a"));
}

TEST_F(DelayingQueueTest, BacksOffUntilForgotten) {
  queue_.AddRateLimited(kA);
  clock_.Advance(5ms);
  EXPECT_THAT(TakeAll(), ElementsAre("a"));
  queue_.AddRateLimited(kA);
  clock_.Advance(5ms);
  EXPECT_THAT(TakeAll(), ElementsAre());
  clock_.Advance(5ms);
  EXPECT_THAT(TakeAll(), ElementsAre("a"));
  queue_.Forget(kA);
  queue_.AddRateLimited(kA);
  clock_.Advance(5ms);
  EXPECT_THAT(TakeAll(), ElementsAre("a"));
}

TEST_F(DelayingQueueTest, SaysHowLongANameWaitedSinceItWasDue) {
  queue_.AddAfter(kA, 1s);
  clock_.Advance(3s);
  const std::optional<Taken> taken = queue_.Take();
  ASSERT_TRUE(taken);
  EXPECT_EQ(taken->waited, 2s);
  queue_.Add(kA);  // while it is taken: it waits from now
  clock_.Advance(1s);
  queue_.Done(kA);
  clock_.Advance(1s);
  EXPECT_EQ(queue_.Take()->waited, 2s);
}

TEST_F(DelayingQueueTest, ShutDownHandsOutWhatWaitsAndDropsWhatIsLater) {
  queue_.Add(kA);
  queue_.AddAfter(kB, 1s);
  queue_.ShutDown();
  queue_.Add(kB);
  queue_.AddRateLimited(kB);
  clock_.Advance(3600s);
  EXPECT_EQ(queue_.Take()->request, kA);
  queue_.Done(kA);
  EXPECT_FALSE(queue_.Take());
}

TEST_F(DelayingQueueTest, ATakenNameAddedBeforeShutDownComesOnceMore) {
  queue_.Add(kA);
  queue_.Take();
  queue_.Add(kA);
  queue_.ShutDown();
  queue_.Done(kA);
  EXPECT_EQ(queue_.Take()->request, kA);
}

TEST_F(DelayingQueueTest, WakesAWaiterForAnEarlierTime) {
  RealClock clock;
  DelayingQueue queue(&clock);
  queue.AddAfter(kA, 3600s);
  std::thread taker([&] {
    const std::optional<Taken> taken = queue.Take();
    ASSERT_TRUE(taken);
    EXPECT_EQ(taken->request, kB);
    queue.Done(kB);
  });
  queue.AddAfter(kB, 1ms);
  taker.join();
}

// No name is in two hands at once, and every addition is followed by a hand-out.
TEST(DelayingQueueThreadsTest, LosesNothingAndDoublesNothing) {
  constexpr int kNames = 5;
  constexpr int kRounds = 400;
  RealClock clock;
  DelayingQueue queue(&clock);
  std::atomic<int> wanted[kNames] = {};
  std::atomic<int> seen[kNames] = {};
  std::atomic<int> holders[kNames] = {};
  std::vector<std::thread> workers;
  workers.reserve(3);
  for (int w = 0; w < 3; ++w) {
    workers.emplace_back([&] {
      while (const std::optional<Taken> taken = queue.Take()) {
        const int name = taken->request.name[0] - '0';
        EXPECT_EQ(holders[name].fetch_add(1), 0);
        seen[name].store(wanted[name].load());
        holders[name].fetch_sub(1);
        queue.Done(taken->request);
      }
    });
  }
  std::vector<std::thread> adders;
  adders.reserve(3);
  for (int a = 0; a < 3; ++a) {
    adders.emplace_back([&, a] {
      for (int i = 0; i < kRounds; ++i) {
        const int name = (a + i) % kNames;
        wanted[name].fetch_add(1);
        const Request request{"", std::string(1, static_cast<char>('0' + name))};
        i % 2 == 0 ? queue.Add(request) : queue.AddAfter(request, 100us);
      }
    });
  }
  for (std::thread& adder : adders) adder.join();
  for (int name = 0; name < kNames; ++name) {
    queue.Add({"", std::string(1, static_cast<char>('0' + name))});
  }
  queue.ShutDown();
  for (std::thread& worker : workers) worker.join();
  for (int name = 0; name < kNames; ++name) EXPECT_EQ(seen[name], wanted[name]);
}

}  // namespace
}  // namespace grapevine::controller
