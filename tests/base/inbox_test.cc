#include "base/inbox.h"

#include <thread>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace grapevine {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

TEST(InboxTest, GivesTasksInOrder) {
  Inbox<int> inbox;
  for (int i = 0; i < 3; ++i) EXPECT_TRUE(inbox.Put(i));
  EXPECT_EQ(inbox.TakeOne(), 0);
  EXPECT_THAT(inbox.TakeAll(), ElementsAre(1, 2));
  EXPECT_THAT(inbox.TakeAll(), IsEmpty());
}

TEST(InboxTest, TakesNothingAfterClose) {
  Inbox<int> inbox;
  inbox.Put(1);
  EXPECT_FALSE(inbox.closed());
  EXPECT_THAT(inbox.Close(), ElementsAre(1));
  EXPECT_TRUE(inbox.closed());
  EXPECT_FALSE(inbox.Put(2));
  EXPECT_EQ(inbox.TakeOne(), std::nullopt);
}

TEST(InboxTest, WakesWhoWaits) {
  Inbox<int> inbox;
  int sum = 0;
  std::thread taker([&] {
    while (const auto task = inbox.TakeOne()) {
      sum += *task;
      if (sum == 3) inbox.Close();
    }
  });
  inbox.Put(1);
  inbox.Put(2);
  taker.join();
  EXPECT_EQ(sum, 3);
}

}  // namespace
}  // namespace grapevine
