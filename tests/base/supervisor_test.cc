#include "base/supervisor.h"

#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace grapevine {
namespace {

using ::testing::ElementsAre;

// Parts that write down what happens to them. Thread-compatible.
class Journal {
 public:
  Part Healthy(const std::string& name) {
    return {name, Step("start " + name, absl::OkStatus()), Step("stop " + name, absl::OkStatus())};
  }
  Part FailsToStart(const std::string& name) {
    return {name, Step("start " + name, absl::UnavailableError("port taken")),
            Step("stop " + name, absl::OkStatus())};
  }
  Part FailsToStop(const std::string& name) {
    return {name, Step("start " + name, absl::OkStatus()),
            Step("stop " + name, absl::DataLossError("not flushed"))};
  }
  const std::vector<std::string>& steps() const { return steps_; }

 private:
  std::function<absl::Status()> Step(std::string what, absl::Status result) {
    return [this, what = std::move(what), result = std::move(result)] {
      steps_.push_back(what);
      return result;
    };
  }

  std::vector<std::string> steps_;
};

TEST(SupervisorTest, StopsInTheReverseOfTheOrderOfStarting) {
  Journal journal;
  Supervisor supervisor({journal.Healthy("a"), journal.Healthy("b"), journal.Healthy("c")});
  EXPECT_TRUE(supervisor.Start().ok());
  EXPECT_TRUE(supervisor.Stop().ok());
  EXPECT_THAT(journal.steps(),
              ElementsAre("start a", "start b", "start c", "stop c", "stop b", "stop a"));
}

TEST(SupervisorTest, AFailingStartStopsWhatWasStartedAndNothingElse) {
  Journal journal;
  Supervisor supervisor({journal.Healthy("a"), journal.FailsToStart("b"), journal.Healthy("c")});
  EXPECT_EQ(supervisor.Start(), absl::UnavailableError("b: port taken"));
  EXPECT_THAT(journal.steps(), ElementsAre("start a", "start b", "stop a"));
}

TEST(SupervisorTest, APartThatCannotBeStoppedKeepsNoOtherRunning) {
  Journal journal;
  Supervisor supervisor({journal.Healthy("a"), journal.FailsToStop("b"), journal.Healthy("c")});
  ASSERT_TRUE(supervisor.Start().ok());
  EXPECT_EQ(supervisor.Stop(), absl::DataLossError("b: not flushed"));
  EXPECT_EQ(journal.steps().back(), "stop a");
}

TEST(SupervisorTest, StoppingAgainDoesNothing) {
  Journal journal;
  {
    Supervisor supervisor({journal.Healthy("a")});
    ASSERT_TRUE(supervisor.Start().ok());
    EXPECT_TRUE(supervisor.Stop().ok());
    EXPECT_TRUE(supervisor.Stop().ok());
  }
  EXPECT_THAT(journal.steps(), ElementsAre("start a", "stop a"));
}

TEST(SupervisorTest, ItsEndStopsWhatStillRuns) {
  Journal journal;
  {
    Supervisor supervisor({journal.Healthy("a")});
    ASSERT_TRUE(supervisor.Start().ok());
  }
  EXPECT_THAT(journal.steps(), ElementsAre("start a", "stop a"));
}

TEST(SupervisorTest, TheFirstErrorSticks) {
  Journal journal;
  Supervisor supervisor({journal.FailsToStop("a"), journal.FailsToStart("b")});
  const absl::Status first = supervisor.Start();
  EXPECT_THAT(std::string(first.message()), ::testing::StartsWith("b: "));
  EXPECT_EQ(supervisor.Stop(), first);
}

}  // namespace
}  // namespace grapevine
