#include "worker/script/script_exchange.h"

#include <cmath>
#include <limits>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/worker/script/imitated_weights.h"
#include "tests/worker/script/script_trainer_fixture.h"
#include "worker/script/extrapolation.h"

namespace grapevine::script {
namespace {

using nlohmann::json;
using ::testing::ElementsAre;
using ::testing::IsEmpty;

using ScriptExchangeTest = ScriptTrainerTest;

TEST_F(ScriptExchangeTest, CountsTheScriptsWorkAndThePeersOnce) {
  Begin();
  store_.LoadWeights(0, std::vector<float>{2, 2});  // a peer has moved the first weight by 1
  SetBuffer({1.5, 2, 4});                           // and the script two others
  const json back = Ask({{"kind", "weights"}, {"due", true}, {"steps", 3}, {"loss", 0.5}});
  EXPECT_EQ(back["add"], true);
  EXPECT_THAT(Store(), ElementsAre(2.5, 2, 4));
  EXPECT_THAT(Buffer(), ElementsAre(1, 0, 0));  // what the script has to add
  EXPECT_EQ(steps_, 1);
  EXPECT_EQ(trainer_->counts().steps, 3);
  EXPECT_EQ(trainer_->counts().loss, 0.5);
}

TEST_F(ScriptExchangeTest, DoesNotRoundTheWeightsOfAWorkerThatIsAlone) {
  Begin();
  SetBuffer({1e-9f, -0.1f, 0.001f});
  Ask({{"kind", "weights"}, {"due", true}, {"steps", 1}});
  EXPECT_THAT(Store(), ElementsAre(1e-9f, -0.1f, 0.001f));
  EXPECT_THAT(Buffer(), ElementsAre(0, 0, 0));
}

TEST_F(ScriptExchangeTest, HandsBackWhatTheExchangesAfterAHandOverHaveChanged) {
  Begin();
  HandOverAndHold({3, 2, 3});
  EXPECT_THAT(Store(), ElementsAre(3, 2, 3));
  store_.LoadWeights(0, std::vector<float>{2, 2});
  EndExchanges(0);
  EXPECT_EQ(script_.Receive()["add"], true);
  EXPECT_THAT(Buffer(), ElementsAre(-1, 0, 0));
  HandOverAndHold({2, 2, 3});
  EXPECT_THAT(Store(), ElementsAre(2, 2, 3)) << "no change counts twice";
}

TEST_F(ScriptExchangeTest, LooksAheadOnlyAfterAnExchange) {
  trainer_->SetProgress(4, 0);
  Begin();
  SetBuffer({3, 2, 3});
  Ask({{"kind", "weights"}, {"due", true}, {"steps", 1}});
  EXPECT_THAT(Buffer(), ElementsAre(0, 0, 0));
  Mix(0, 0);
  SetBuffer({5, 2, 3});
  Ask({{"kind", "next"}, {"want", 1}, {"steps", 1}});
  Ask({{"kind", "weights"}, {"due", true}, {"steps", 1}});
  EXPECT_THAT(Buffer(), ElementsAre(testing::FloatNear(LookaheadSteps(4), 1e-6f), 0, 0));
  EXPECT_GT(Buffer()[0], 0);
  EXPECT_THAT(Store(), ElementsAre(5, 2, 3));
}

// Its first weight is ahead of the store's, which is 5.
class ScriptThatLooksAheadTest : public ScriptTrainerTest {
 protected:
  ScriptThatLooksAheadTest() {
    trainer_->SetProgress(4, 0);
    Begin();
    Mix(0, 0);
    HandOver({{"kind", "weights"}, {"due", true}, {"steps", 1}});
    EXPECT_GT(weight_, 7);
  }

  // Adds the changes that come back.
  void HandOver(const json& message) {
    SetBuffer({weight_, 2, 3});
    EXPECT_EQ(Ask(message)["kind"], "buffer");
    weight_ += Buffer()[0];
  }
  void Save() {
    trainer_->states().Save(std::nullopt, [](const auto&) {});
    script_.link->Do([] {});
  }

  float weight_ = 5;
};

TEST_F(ScriptThatLooksAheadTest, ACheckpointWaitsUntilTheScriptHasTakenTheLookaheadBack) {
  Save();
  Mix(0, 0);
  ++weight_;
  HandOver({{"kind", "weights"}, {"due", true}, {"steps", 1}});
  EXPECT_FLOAT_EQ(weight_, 6);
  EXPECT_EQ(Ask({{"kind", "status"}})["kind"], "status") << "it may not have added that yet";
  EXPECT_EQ(Ask({{"kind", "weights"}, {"due", true}})["kind"], "state");
}

TEST_F(ScriptThatLooksAheadTest, SoDoesThatOfAScriptWhichWaitsForABatch) {
  script_.Send({{"kind", "next"}, {"want", 1}, {"wait", true}});
  Ask({{"kind", "status"}});
  Save();
  for (int i = 0; i < 2; ++i) {
    EXPECT_EQ(script_.Receive()["kind"], "request_weights");
    HandOver({{"kind", "weights"}});
  }
  EXPECT_FLOAT_EQ(weight_, 5);
  EXPECT_EQ(script_.Receive()["kind"], "state");
}

TEST_F(ScriptThatLooksAheadTest, AScriptThatHasFailedIsAskedAtOnce) {
  Save();
  EXPECT_EQ(Ask({{"kind", "ending"}})["kind"], "state");
}

TEST_F(ScriptExchangeTest, HandsBackAtOnceToAScriptThatAsks) {
  Begin();
  HandOverAndHold({3, 2, 3});
  EXPECT_EQ(Ask({{"kind", "request_buffer"}})["add"], true);
  script_.Send({{"kind", "request_buffer"}});  // has crossed the answer
  HandOverAndHold({4, 2, 3});
  EndExchanges(0);
  EXPECT_EQ(Ask({{"kind", "status"}})["kind"], "status") << "these were of the hand-over before";
  EndExchanges(1);
  EXPECT_EQ(script_.Receive()["add"], true);
}

TEST_F(ScriptExchangeTest, LosesNoStepIfTheJobEndsWhileExchangesAreAwaited) {
  Begin();
  HandOverAndHold({3, 2, 3});
  trainer_->Finish();
  EXPECT_EQ(script_.Receive()["kind"], "buffer");
  EXPECT_EQ(script_.Receive()["kind"], "request_weights");
  SetBuffer({3, 5, 3});
  EXPECT_EQ(Ask({{"kind", "weights"}, {"due", true}})["kind"], "buffer");
  EXPECT_THAT(Store(), ElementsAre(3, 5, 3));
}

TEST_F(ScriptExchangeTest, GivesTheScriptWeightsThatHaveReplacedItsOwnWhileExchangesAreAwaited) {
  Begin();
  HandOverAndHold({3, 2, 3});
  trainer_->Pause();
  store_.Load(std::vector<float>{7, 8, 9});
  EndExchanges(0);
  trainer_->TakeWeights();
  trainer_->Resume();
  EXPECT_EQ(script_.Receive()["add"], false);
  EXPECT_THAT(Buffer(), ElementsAre(7, 8, 9));
}

class LargeScriptExchangeTest : public ScriptTrainerTest {
 protected:
  LargeScriptExchangeTest() : ScriptTrainerTest(BackgroundPass::kLeastElements) {}
};

TEST_F(LargeScriptExchangeTest, TheLinksThreadIsFreeWhileItMerges) {
  Begin();
  SetBuffer({5});
  // The pass cannot end before this task has, since its end is posted to the same thread.
  script_.link->Do([this] {
    trainer_->exchange().OnWeights({.due = true});
    trainer_->exchange().Advance();
    EXPECT_TRUE(trainer_->exchange().state().in_pass());
    EXPECT_TRUE(trainer_->exchange().state().may_train());
  });
  EXPECT_EQ(script_.Receive()["add"], true);
  EXPECT_EQ(Store()[0], 5);
  EXPECT_EQ(Buffer()[0], 0);
}

TEST_F(LargeScriptExchangeTest, LosesNoStepIfTheJobEndsDuringAMerge) {
  Begin();
  SetBuffer({5});
  script_.Send({{"kind", "weights"}, {"due", true}});
  script_.Send({{"kind", "finish"}});
  EXPECT_EQ(script_.Receive()["kind"], "buffer");
  EXPECT_EQ(script_.Receive()["kind"], "request_weights");
  SetBuffer({6, 2, 3});
  script_.Send({{"kind", "weights"}});
  Ask({{"kind", "status"}});
  script_.link->Do([this] {
    ASSERT_EQ(last_steps_.size(), 1u);
    EXPECT_EQ(last_steps_[0][0], 6);
  });
}

// Its copies are so slow that it hands over in parts.
class PartsScriptExchangeTest : public ScriptTrainerTest {
 protected:
  static constexpr size_t kElements = 13 * wire::kChunkElements + 5,
                          kCoded = 13 * wire::kChunkElements;

  PartsScriptExchangeTest() : ScriptTrainerTest(kElements, kCoded) {
    trainer_->SetProgress(2, 0);
    trainer_->SetGuard({.rejects = true, .peers = {.length = 2000, .size = 2000}});
    SetBuffer({0, 0, 0});
    Begin();
    Step(1);
    Step(1);
  }

  static std::vector<std::pair<size_t, size_t>> Ranges(const json& message, const char* name) {
    return message.value(name, std::vector<std::pair<size_t, size_t>>{{0, kElements}});
  }
  // Adds `update` to all weights, hands over what is wanted, and takes the answer.
  // `estimate`: the script's, of the step's length; 0: none.
  void Step(float update, double estimate = 0) {
    const std::span<float> buffer = model_->weights();
    std::ranges::fill(buffer, NAN);
    for (float& weight : weights_) weight += update;
    double copied = 0;
    for (const auto& [first, end] : Ranges(answer_, "changes")) {
      copied += static_cast<double>(end - first) / kElements / 2;
    }
    for (const auto& [first, end] : Ranges(answer_, "next_part")) {
      script_weights_.Put({first, end - first});
      copied += static_cast<double>(end - first) / kElements / 2;
    }
    json message{{"kind", "weights"},
                 {"due", true},
                 {"part", answer_.contains("next_part")},
                 {"rounded", true},
                 {"steps", 1},
                 {"rate_sum", 1},
                 {"step_seconds", 100},
                 {"copy_seconds", 1000 * copied}};
    if (estimate > 0) message["step_length"] = estimate;
    answer_ = Ask(message);
    if (answer_["add"] == false) return script_weights_.Take();
    for (const auto& [first, end] : Ranges(answer_, "changes"))
      script_weights_.Add({first, end - first});
  }

  ImitatedWeights script_weights_{model_->weights(), kCoded};
  std::vector<float>& weights_ = script_weights_.values;
  json answer_ = json::object();
};

TEST_F(PartsScriptExchangeTest, CountsEachStepAndEachChangeOnce) {
  for (uint32_t chunk = 0; chunk < store_.chunks(); chunk += 2) {
    Mix(chunk, 100);
    Mix(chunk + 1, 100);
    ASSERT_TRUE(answer_.contains("next_part"));
    Step(1);
    EXPECT_EQ(answer_["changes"], RangesOf({chunk, chunk + 1}, store_.grid()));
  }
  EXPECT_EQ(std::ranges::count(weights_, 109), kElements);
  EXPECT_TRUE(Store() != weights_) << "some chunks lack steps";
  trainer_->Finish();
  EXPECT_EQ(script_.Receive()["kind"], "request_weights");
  Step(1);  // a part that has crossed the request
  EXPECT_EQ(script_.Receive()["exact"], false);
  Step(0);
  EXPECT_EQ(std::ranges::count(Store(), 110), kElements);

  EXPECT_EQ(Ask({{"kind", "finish"}})["exact"], true);
  Mix(1, 2);
  for (float& weight : weights_) weight += 0x1p-16f;  // far less than a code
  script_weights_.PutExactly();
  script_.Send({{"kind", "weights"}});
  Ask({{"kind", "status"}});
  EXPECT_EQ(std::ranges::count(Store(), 112 + 0x1p-16f), wire::kChunkElements);
  EXPECT_EQ(std::ranges::count(Store(), 110 + 0x1p-16f), kElements - wire::kChunkElements);
}

TEST_F(PartsScriptExchangeTest, AJoinerGetsWeightsWithAllStepsOfTheState) {
  for (int i = 0; i < 3; ++i) Step(1);
  ASSERT_TRUE(Store() != weights_);
  trainer_->states().ForJoiner({});
  script_.link->Do([] {});
  Step(1);
  EXPECT_EQ(answer_["plan"]["every"], 1);
  ASSERT_FALSE(answer_.contains("next_part"));
  script_weights_.Put({0, kElements});
  EXPECT_EQ(Ask({{"kind", "weights"}, {"due", true}, {"rounded", true}})["kind"], "state");
  EXPECT_TRUE(script_.Receive().contains("next_part"));
  EXPECT_TRUE(Store() == weights_);
}

TEST_F(PartsScriptExchangeTest, TellsTheScriptThatAWeightIsAveragedOnceInACycle) {
  trainer_->exchange().NoteExchange(1ms, /*share=*/1);
  Step(1);
  ASSERT_TRUE(answer_.contains("next_part"));
  // A copy of the model takes at least 10 steps, and copies may take 20 % of the time.
  EXPECT_GE(answer_["plan"]["exchange_steps"], 10 / 0.2);
}

TEST_F(PartsScriptExchangeTest, NoPeerSeesAPartThatIsTooLargeOrNotFinite) {
  for (const float bad : {1e6f, NAN}) {
    const std::vector<float> before = Store();
    ASSERT_THAT(answer_["next_part"], testing::Not(IsEmpty()));
    Step(bad);
    EXPECT_FALSE(answer_.contains("next_part"));
    Step(1);
    EXPECT_EQ(answer_["discarded"], true);
    EXPECT_TRUE(Store() == before && weights_ == before);
    Step(1);
  }
  EXPECT_EQ(trainer_->counts().updates.rejected, 1);
  EXPECT_EQ(trainer_->counts().skipped_steps, 1);
}

TEST_F(PartsScriptExchangeTest, HealthyStepsDoNotHideALargeOne) {
  const double length = std::sqrt(kElements);
  // Parts follow the exchange, so each has the steps of a whole cycle.
  for (uint32_t i = 0; i < 2 * store_.chunks() + 3; ++i) {
    Mix(i % store_.chunks(), 100);
    Step(1, length);
  }
  const std::vector<float> before = Store();
  Step(600, 600 * length);
  Step(1, length);
  EXPECT_EQ(answer_["discarded"], true);
  EXPECT_TRUE(Store() == before && weights_ == before);
  EXPECT_EQ(trainer_->counts().updates.rejected, 1);
}

TEST_F(PartsScriptExchangeTest, AWrongEstimateCostsOneWholeHandOverAndNoStep) {
  const double length = std::sqrt(kElements);
  trainer_->SetGuard({.rejects = true, .peers = {.length = 14 * length, .size = length}});
  for (int i = 0; i < 12; ++i) Step(1, length);
  Step(1, 1000 * length);
  EXPECT_FALSE(answer_.contains("next_part"));
  Step(1, length);
  EXPECT_EQ(std::ranges::count(Store(), 16), kElements);
  ASSERT_TRUE(answer_.contains("next_part"));
  Step(1, 1000 * length);
  EXPECT_TRUE(answer_.contains("next_part"));
  EXPECT_EQ(trainer_->counts().updates.rejected, 0);
}

TEST_F(ScriptExchangeTest, TellsTheScriptWhatTheJobOverrides) {
  Begin();
  trainer_->exchange().SetOverrides({.exchanges = {.every = 7}, .lr_scale = "linear"});
  const json plan = Ask({{"kind", "next"}, {"want", 1}})["plan"];
  EXPECT_EQ(plan["every"], 7);
  EXPECT_EQ(plan["lr_scale"], "linear");
}

TEST_F(ScriptExchangeTest, BetweenRareExchangesAHandOverOnlyBringsThePeersChanges) {
  trainer_->SetProgress(2, 0);
  trainer_->exchange().SetOverrides({.exchanges = {.every = 3}});
  Begin();
  for (int step = 1; step <= 7; ++step) {
    Mix(0, 1);
    SetBuffer({static_cast<float>(step), static_cast<float>(step + 1), 3});
    EXPECT_EQ(Ask({{"kind", "weights"}, {"due", true}, {"steps", 1}})["plan"]["every"], 1);
    EXPECT_THAT(Buffer(), ElementsAre(1, 1, 0));
    EXPECT_EQ(steps_, step / 3);
  }
}

TEST_F(ScriptExchangeTest, RareExchangesKeepTheirRateWhateverTheHandOversAre) {
  trainer_->SetProgress(2, 0);
  trainer_->exchange().SetOverrides({.exchanges = {.every = 7}});
  Begin();
  json step{
      {"kind", "weights"}, {"due", true}, {"steps", 2}, {"step_seconds", 100}, {"copy_seconds", 8}};
  for (int i = 0; i < 35; ++i) EXPECT_EQ(Ask(step)["plan"]["every"], 2);
  EXPECT_EQ(steps_, 10);
}

TEST_F(ScriptExchangeTest, TheStepsOfAWorkerThatWasAloneAreNoEdit) {
  Begin();
  trainer_->SetProgress(2, 0);
  SetBuffer({0, 2, 3});
  Ask({{"kind", "weights"}, {"due", true}, {"steps", 1}, {"rate_sum", 1}, {"step_length", 0}});
  EXPECT_THAT(edits_, IsEmpty());
}

TEST_F(ScriptExchangeTest, KeepsSoundWeightsFromAScriptThatHasLostIts) {
  Begin();
  SetBuffer({1, std::numeric_limits<float>::quiet_NaN(), 3});
  nlohmann::json answer = Ask({{"kind", "weights"}, {"due", true}});
  EXPECT_EQ(answer["add"], false);
  EXPECT_EQ(answer["discarded"], true);
  EXPECT_THAT(Store(), ElementsAre(1, 2, 3));
  EXPECT_THAT(Buffer(), ElementsAre(1, 2, 3));
  EXPECT_EQ(steps_, 0);
  EXPECT_EQ(trainer_->counts().skipped_steps, 1);
  for (int i = 0; i < 19; ++i) {
    SetBuffer({std::numeric_limits<float>::infinity(), 0, 0});
    EXPECT_TRUE(failure_.ok());
    Ask({{"kind", "weights"}});
  }
  EXPECT_FALSE(failure_.ok());
}

TEST_F(ScriptExchangeTest, AResetOfTheOptimiserCountsAsASkippedStep) {
  Begin();
  EXPECT_FALSE(Ask({{"kind", "weights"}, {"resets", 1}}).contains("discarded"));
  EXPECT_EQ(trainer_->counts().skipped_steps, 1);
}

TEST_F(ScriptExchangeTest, AddsNoChunkOfAnUpdateThatIsNotFinite) {
  Begin();
  SetBuffer({5, 5, std::numeric_limits<float>::quiet_NaN()});
  EXPECT_EQ(Ask({{"kind", "weights"}})["discarded"], true);
  EXPECT_THAT(Store(), ElementsAre(1, 2, 3));
}

TEST_F(ScriptExchangeTest, DoesNotGiveUpWhileTheCoordinatorWouldReplaceIt) {
  trainer_->SetGuard({.rejects = true});
  Begin();
  for (int i = 0; i < 30; ++i) {
    SetBuffer({std::numeric_limits<float>::infinity(), 0, 0});
    Ask({{"kind", "weights"}});
  }
  EXPECT_TRUE(failure_.ok());
  EXPECT_EQ(trainer_->counts().skipped_steps, 30);
}

TEST_F(ScriptExchangeTest, RejectsALargeUpdateUnlessTheScriptExplainsIt) {
  trainer_->SetGuard({.rejects = true, .peers = {.length = 1, .size = 1}});
  Begin();
  SetBuffer({1001, 2, 3});
  const json back = Ask({{"kind", "weights"}, {"due", true}, {"rate_sum", 2}});
  EXPECT_EQ(back["add"], false);
  EXPECT_EQ(back["discarded"], true);
  EXPECT_THAT(Store(), ElementsAre(1, 2, 3));
  EXPECT_THAT(Buffer(), ElementsAre(1, 2, 3));
  EXPECT_EQ(steps_, 0);
  EXPECT_EQ(trainer_->counts().updates.large_ratio, 500);
  EXPECT_EQ(trainer_->counts().skipped_steps, 0);

  SetBuffer({1001, 2, 3});
  Ask({{"kind", "next"}, {"want", 1}, {"rate_sum", 6}});
  EXPECT_FALSE(Ask({{"kind", "weights"}, {"rate_sum", 6}}).contains("discarded"));
  SetBuffer({2001, 2, 3});
  EXPECT_EQ(Ask({{"kind", "weights"}, {"rate_sum", 1}, {"training_changed", true}})["add"], true);
  EXPECT_THAT(Store(), ElementsAre(2001, 2, 3));
}

TEST_F(ScriptExchangeTest, TellsOfAnEditInTheFirstStepButNotOfChangesThatFollowEachStep) {
  trainer_->SetProgress(2, 0);
  Begin();
  for (const int step : {1, 2, 3}) {
    SetBuffer({1.0f - static_cast<float>(step), 2, 3});
    Ask({{"kind", "weights"},
         {"due", true},
         {"steps", 1},
         {"rate_sum", 1},
         {"step_length", 0.01},
         {"job_step", step}});
  }
  EXPECT_THAT(edits_, ElementsAre(testing::Pair(1, ElementsAre(1, 2, 3))));
}

TEST_F(ScriptExchangeTest, TellsOfAnEditBeforeItIsInTheStoreAlsoAfterANewRate) {
  trainer_->SetProgress(2, 0);
  trainer_->SetGuard({.rejects = true, .peers = {.length = 0.01, .size = 0.01}});
  Begin();
  json step{
      {"kind", "weights"}, {"due", true}, {"steps", 1}, {"rate_sum", 1}, {"step_length", 0.01}};
  SetBuffer({1, 2, 3.01f});
  Ask(step);
  step.update({{"job_step", 7}, {"training_changed", true}});
  SetBuffer({0, 2, 3.01f});
  Ask(step);
  EXPECT_THAT(edits_, ElementsAre(testing::Pair(7, ElementsAre(1, 2, 3.01f))));
  EXPECT_THAT(Store(), ElementsAre(0, 2, 3.01f));
}

TEST_F(ScriptExchangeTest, NeverRejectsAChangeOfTheSizeOfRoundingToBFloat16) {
  trainer_->SetGuard({.rejects = true, .peers = {.length = 1e-9, .size = 1e-9}});
  Begin();
  SetBuffer({1 + 1.0f / 256, 2 + 2.0f / 256, 3 + 3.0f / 256});
  EXPECT_EQ(Ask({{"kind", "weights"}, {"rate_sum", 1}})["add"], true);
}

}  // namespace
}  // namespace grapevine::script
