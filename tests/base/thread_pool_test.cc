#include "base/thread_pool.h"

#include <gtest/gtest.h>

#include <latch>
#include <set>

namespace grapevine {
namespace {

TEST(ThreadPoolTest, RunsEachIterationOnce) {
  for (const int threads : {1, 2, 5}) {
    ThreadPool pool(threads);
    for (int64_t count = 0; count < 100; ++count) {
      std::vector<int> ran(count);
      pool.ParallelFor(count, [&](int64_t i) { ++ran[i]; });
      EXPECT_EQ(ran, std::vector<int>(count, 1));
    }
  }
}

// The first `together` iterations wait for each other, so they only end if they run at once.
std::set<std::thread::id> ThreadsOfALoop(ThreadPool& pool, int together) {
  std::vector<std::thread::id> ids(1000);
  std::latch all(together);
  pool.ParallelFor(std::ssize(ids), [&](int64_t i) {
    if (i < together) all.arrive_and_wait();
    ids[i] = std::this_thread::get_id();
    std::this_thread::yield();
  });
  return {ids.begin(), ids.end()};
}

TEST(ThreadPoolTest, UsesAsManyThreadsAsWereLastSet) {
  ThreadPool pool;
  for (const int threads : {1, 4, 2, 1, 3}) {
    pool.SetThreads(threads);
    const std::set<std::thread::id> used = ThreadsOfALoop(pool, threads);
    EXPECT_EQ(std::ssize(used), threads);
    EXPECT_TRUE(used.contains(std::this_thread::get_id()));
  }
}

TEST(ThreadPoolTest, ALoopDoesNotWaitForAnotherThatHoldsAllThreads) {
  ThreadPool pool(2);
  std::latch begun(2), released(1);
  std::thread other([&] {
    pool.ParallelFor(2, [&](int64_t) {
      begun.count_down();
      released.wait();
    });
  });
  begun.wait();
  EXPECT_EQ(ThreadsOfALoop(pool, 1).size(), 1u);
  released.count_down();
  other.join();
}

}  // namespace
}  // namespace grapevine
