#include "worker/script/hand_over_state.h"

#include <algorithm>
#include <functional>
#include <map>
#include <random>
#include <utility>
#include <vector>

#include "gtest/gtest.h"

namespace grapevine::script {
namespace {

using Action = HandOverState::Action;

// A script with one weight, its sidecar and a peer, in simulated time. Messages, passes and
// exchanges take random times.
class HandOverWorld {
 public:
  explicit HandOverWorld(uint32_t seed) : random_(seed) {
    state_.OnNewWeights();
    state_.OnResume();
    const int steps = Draw(60), pause = Draw(500), resume = pause + Draw(100);
    for (int step = 1; step <= steps; ++step) At(10 * step, [this] { Step(); });
    for (int i = 0; i < 20; ++i) At(Draw(600), [this] { Mix(); });
    At(pause, [this] { state_.OnPause(); });
    At(resume, [this] { state_.OnResume(); });
    At(resume + Draw(200), [this] { state_.OnJobFinished(); });
    At(std::max(10 * steps, resume) + Draw(50), [this] { FinishScript(); });
  }

  void Run() {
    for (Advance(); !events_.empty(); Advance()) {
      const auto event = events_.extract(events_.begin());
      now_ = event.key();
      event.mapped()();
    }
    EXPECT_TRUE(state_.is_final());
    EXPECT_GE(reports_, 1);
  }

 private:
  int Draw(int most) { return std::uniform_int_distribution(1, most)(random_); }
  void At(int time, std::function<void()> event) { events_.emplace(time, std::move(event)); }
  // Messages in one direction keep their order.
  void Send(int& last, std::function<void()> arrives) {
    last = std::max(last, now_ + Draw(8));
    At(last, std::move(arrives));
  }

  void Step() {
    ++script_;
    ++sum_;
    if (Draw(3) > 1) Put({.due = true});
  }
  void Mix() {
    store_ += 1000;
    sum_ += 1000;
  }
  void Put(HandOver hand_over) {
    if (!std::exchange(script_has_it_, false)) return;
    buffer_ = script_;
    Send(to_sidecar_, [this, hand_over] { state_.OnWeights(hand_over); });
  }
  void FinishScript() {
    Send(to_sidecar_, [this] { state_.OnScriptFinished(); });
  }

  void Advance() {
    for (Action each = state_.Next(false); each != Action::kNone; each = state_.Next(false))
      Do(each);
  }
  void Do(Action action) {
    if (action == Action::kRequestWeights) return Send(to_script_, [this] { Put({}); });
    EXPECT_FALSE(script_has_it_);
    switch (action) {
      case Action::kMerge:
        store_ += buffer_ - base_;
        return At(now_ + Draw(15), [this] { state_.OnMerged(/*accepted=*/true); });
      case Action::kAwaitExchanges:
        return At(now_ + Draw(30), [this] { state_.OnExchanged(); });
      case Action::kWriteChanges:
        base_ = store_;
        buffer_ = store_ - buffer_;
        return At(now_ + Draw(15), [this] { state_.OnWritten(); });
      case Action::kReportLastStep:
        EXPECT_EQ(store_, sum_);
        ++reports_;
        return;
      default:
        return Send(to_script_, [this] {
          script_ += buffer_;
          script_has_it_ = true;
        });
    }
  }

  std::mt19937 random_;
  std::multimap<int, std::function<void()>> events_;
  int now_ = 0, to_script_ = 0, to_sidecar_ = 0;
  HandOverState state_;
  int script_ = 0, buffer_ = 0, base_ = 0, store_ = 0, sum_ = 0;
  bool script_has_it_ = false;
  int reports_ = 0;
};

TEST(HandOverState, EachStepReachesTheStoreOnceBeforeTheLastIsReported) {
  for (uint32_t seed = 0; seed < 3000 && !HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    HandOverWorld(seed).Run();
  }
}

class HandOverStateTest : public testing::Test {
 protected:
  HandOverStateTest() {
    state_.OnNewWeights();
    state_.OnResume();
    Expect({Action::kSendNewWeights});
  }
  void Expect(const std::vector<Action>& actions, bool asks_for_batch = false) {
    for (const Action action : actions) EXPECT_EQ(state_.Next(asks_for_batch), action);
    EXPECT_EQ(state_.Next(asks_for_batch), Action::kNone);
  }

  HandOverState state_;
};

TEST_F(HandOverStateTest, NewWeightsAreRequestedOnceAndPrecedeTheNextBatch) {
  state_.OnNewWeights();
  Expect({});
  Expect({Action::kRequestWeights}, /*asks_for_batch=*/true);
  EXPECT_FALSE(state_.may_train());
  state_.OnWeights({});
  Expect({Action::kSendNewWeights});
  EXPECT_TRUE(state_.may_train());
}

TEST_F(HandOverStateTest, NoExchangeFollowsADiscardedUpdateAndNoneIsMergedTwice) {
  state_.OnWeights({.due = true});
  Expect({Action::kMerge});
  state_.OnMerged(/*accepted=*/false);
  state_.OnWeights({.due = true});
  Expect({Action::kSendLastWeights});
  state_.OnExchanged();
  Expect({});
}

TEST_F(HandOverStateTest, OnlyExactWeightsAreTheLastOnes) {
  state_.OnScriptFinished();
  Expect({Action::kRequestWeights});
  state_.OnWeights({.rounded = true});
  Expect({Action::kMerge});
  state_.OnMerged(/*accepted=*/true);
  Expect({Action::kWriteChanges});
  state_.OnWritten();
  Expect({Action::kSendChanges, Action::kRequestWeights});
  state_.OnWeights({});
  Expect({Action::kMerge});
  state_.OnMerged(/*accepted=*/true);
  Expect({Action::kReportLastStep});
}

TEST_F(HandOverStateTest, WeightsThatCrossALoadAreIgnored) {
  state_.OnLoad();
  state_.OnWeights({.due = true});
  Expect({});
  state_.OnLoaded();
  Expect({Action::kSendNewWeights});
}

}  // namespace
}  // namespace grapevine::script
