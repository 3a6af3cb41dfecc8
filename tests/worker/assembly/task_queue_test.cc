#include "worker/assembly/task_queue.h"

#include <memory>
#include <utility>
#include <vector>

#include "gtest/gtest.h"

namespace grapevine::worker {
namespace {

TEST(TaskQueue, RunInOrder) {
  std::vector<int> ran;
  Mutex mutex;
  CondVar changed;
  {
    TaskQueue tasks;
    for (int i = 0; i < 3; ++i) {
      tasks.Post([&, i] {
        MutexLock lock(mutex);
        ran.push_back(i);
        changed.NotifyAll();
      });
    }
    MutexLock lock(mutex);
    while (ran.size() < 3) changed.Wait(mutex);
  }
  EXPECT_EQ(ran, (std::vector<int>{0, 1, 2}));
}

TEST(TaskQueue, EndWaitsForTheOneUnderWay) {
  bool finished = false;
  {
    Mutex mutex;
    CondVar changed;
    bool begun = false;
    TaskQueue tasks;
    tasks.Post([&] {
      {
        MutexLock lock(mutex);
        begun = true;
        changed.NotifyAll();
      }
      finished = true;
    });
    MutexLock lock(mutex);
    while (!begun) changed.Wait(mutex);
  }
  EXPECT_TRUE(finished);
}

TEST(TaskQueue, NothingRunsAfterStop) {
  bool ran = false;
  {
    TaskQueue tasks;
    tasks.Stop();
    tasks.Post([&] { ran = true; });
  }
  EXPECT_FALSE(ran);
}

TEST(TaskQueue, WhatADroppedTaskHoldsMayPostAsItEnds) {
  Mutex mutex;
  CondVar changed;
  bool dropped = false;
  TaskQueue tasks;
  tasks.Post([&] {
    MutexLock lock(mutex);
    while (!dropped) changed.Wait(mutex);
  });
  std::shared_ptr<void> held(nullptr, [&](void*) {
    tasks.Post([] {});
    MutexLock lock(mutex);
    dropped = true;
    changed.NotifyAll();
  });
  tasks.Post([held = std::move(held)] {});
  tasks.Stop();
  EXPECT_TRUE(dropped);
}

}  // namespace
}  // namespace grapevine::worker
