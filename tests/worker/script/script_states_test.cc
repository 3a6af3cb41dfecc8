#include "worker/script/script_states.h"

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/manual_clock.h"
#include "tests/worker/script/imitated_script.h"

namespace grapevine::script {
namespace {

using ::testing::ElementsAre;

// A script with the frozen tensors 1, 2 and 3.
class ScriptStatesTest : public testing::Test {
 protected:
  // The size of the state for a joiner with these tensors; 0 if there is none yet.
  size_t For(const gossip::Digests& has) {
    const auto state = states_.ForJoiner(has);
    return state ? state->bytes.size() : 0;
  }
  void Answer(const std::string& state) {
    EXPECT_EQ(script_.Receive()["kind"], "state");
    states_.OnState({.body = {{"whole", false}}, .files = {FileOf(state)}});
  }
  void ReportFrozen(const gossip::Digests& digests) {
    const std::string bytes(reinterpret_cast<const char*>(digests.data()),
                            digests.size() * sizeof(uint64_t));
    states_.OnFrozen({.body = {}, .files = {FileOf(bytes)}});
  }

  void TearDown() override {
    script_.link->Do([] {});
  }

  ImitatedScript script_;
  ManualClock clock_;
  ScriptStates states_{*script_.link, clock_, {3, 1, 2}};
};

TEST_F(ScriptStatesTest, JoinersShareAStateOnlyIfTheyLackTheSameTensors) {
  EXPECT_EQ(For({1, 2, 8}), 0u);
  EXPECT_EQ(For({}), 0u);
  Answer("3");
  EXPECT_EQ(For({9, 2, 1}), 1u);
  EXPECT_EQ(For({}), 0u);
  Answer("123");
  EXPECT_EQ(For({7, 8, 9}), 3u);
  EXPECT_EQ(For({1, 2, 8}), 1u);
  clock_.Advance(ScriptStates::kLasts);
  EXPECT_EQ(For({1, 2, 8}), 0u);
}

TEST_F(ScriptStatesTest, AStateWithoutTheOptimisersGoesOnlyToJoinersThatAskForIt) {
  EXPECT_FALSE(states_.ForJoiner({}, /*untrained=*/true));
  Answer("rates");
  EXPECT_TRUE(states_.ForJoiner({}, /*untrained=*/true));
  EXPECT_EQ(For({}), 0u);
}

TEST_F(ScriptStatesTest, AStateFromBeforeTheFirstStepIsNotReusedAfterIt) {
  For({});
  Answer("0");
  states_.OnSteps(0);
  EXPECT_EQ(For({}), 1u);
  states_.OnSteps(1);
  EXPECT_EQ(For({}), 0u);
  Answer("01");
  states_.OnSteps(1);
  EXPECT_EQ(For({}), 2u);
}

TEST_F(ScriptStatesTest, AStateIsNotReusedAfterAFrozenTensorHasChanged) {
  For({1, 2});
  Answer("3");
  For({1, 2, 3});
  ReportFrozen({2, 1});
  EXPECT_THAT(states_.frozen(), ElementsAre(1, 2));
  EXPECT_EQ(For({1, 2}), 0u);
  Answer("3'");
  EXPECT_EQ(For({1, 2, 3}), 2u);
}

TEST_F(ScriptStatesTest, ACheckpointGetsTheFrozenTensorsBesideTheState) {
  absl::StatusOr<SavedState> saved;
  states_.Save(std::vector<std::string>{"old"}, [&](auto state) { saved = std::move(state); });
  EXPECT_EQ(script_.Receive()["stored"], nlohmann::json::array({"old"}));
  script_.link->Do([&] {
    states_.OnState({.body = {{"whole", true}, {"frozen", "new"}},
                     .files = {FileOf("head"), FileOf("encoder")}});
  });
  ASSERT_TRUE(saved.ok());
  EXPECT_EQ(saved->state.bytes.size(), 4u);
  EXPECT_EQ(saved->frozen_name, "new");
  EXPECT_EQ(saved->frozen.bytes.size(), 7u);
}

TEST_F(ScriptStatesTest, AScriptMayAnswerWithAnError) {
  For({});
  EXPECT_EQ(script_.Receive()["kind"], "state");
  states_.OnState({.body = {{"whole", false}, {"error", "not finite"}}, .files = {}});
  EXPECT_EQ(For({}), 0u);
  Answer("123");
  EXPECT_EQ(For({}), 3u);

  absl::Status status;
  states_.Save(std::nullopt, [&](const auto& state) { status = state.status(); });
  script_.link->Do(
      [&] { states_.OnState({.body = {{"whole", true}, {"error", "not finite"}}, .files = {}}); });
  EXPECT_EQ(status, absl::DataLossError("not finite"));
}

TEST_F(ScriptStatesTest, StopCancelsEarlierAndLaterCheckpoints) {
  int cancelled = 0;
  const auto count = [&](const auto& state) { cancelled += absl::IsCancelled(state.status()); };
  states_.Save(std::nullopt, count);
  EXPECT_FALSE(script_.Receive().contains("stored"));
  script_.link->Do([&] { states_.Stop(); });
  states_.Save(std::nullopt, count);
  script_.link->Do([] {});
  EXPECT_EQ(cancelled, 2);
}

}  // namespace
}  // namespace grapevine::script
