#include "worker/script/script_trainer.h"

#include <future>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/worker/script/script_trainer_fixture.h"
#include "worker/train/permutation.h"

namespace grapevine::script {
namespace {

using nlohmann::json;
using ::testing::ElementsAre;
using ::testing::IsEmpty;

TEST_F(ScriptTrainerTest, BeginsWithTheScriptsOwnWeights) {
  Begin();
  EXPECT_THAT(Store(), ElementsAre(1, 2, 3));
  EXPECT_THAT(Buffer(), ElementsAre(1, 2, 3));
}

TEST_F(ScriptTrainerTest, KeepsTheScriptsSummaryAndItsFirstWarningOfEachReason) {
  Begin();
  script_.Send({{"kind", "summary"}, {"text", "one\ntwo"}});
  script_.Send({{"kind", "warning"}, {"reason", "StreamSlow"}, {"text", "first"}});
  script_.Send({{"kind", "warning"}, {"reason", "StreamSlow"}, {"text", "second"}});
  Ask({{"kind", "status"}});
  EXPECT_EQ(trainer_->notices().summary(), "one\ntwo");
  EXPECT_EQ(trainer_->notices().warnings(),
            (std::map<std::string, std::string>{{"StreamSlow", "first"}}));
}

TEST_F(ScriptTrainerTest, TellsTheScriptWhetherTheChiefEvaluates) {
  Begin();
  for (const bool evaluates : {true, false}) {
    trainer_->SetChief({.evaluates = evaluates});
    EXPECT_EQ(Ask({{"kind", "next"}})["chief_evaluates"], evaluates);
  }
}

TEST_F(ScriptTrainerTest, NamesTheSamplesOfEachBatch) {
  Begin();
  ASSERT_TRUE(leases_.Add(1, {{.data_epoch = 1, .first_batch = 1, .end_batch = 3}}).ok());
  const json answer = Ask({{"kind", "next"}, {"want", 5}, {"start", 1}, {"wait", true}});
  EXPECT_EQ(answer["drawn"], json::parse("[[1, 4, 4, true], [1, 8, 2, true]]"));
  EXPECT_EQ(answer["started"], json::parse("[true]"));
  const std::vector<int32_t> order = train::Permutation(kSeed, 1, kSamples);
  const std::span<const int32_t> told = model_->order();
  EXPECT_TRUE(std::ranges::equal(told.subspan(0, 4), std::span(order).subspan(4, 4)));
  EXPECT_TRUE(std::ranges::equal(told.subspan(kBatch, 2), std::span(order).subspan(8, 2)));
}

TEST_F(ScriptTrainerTest, DoesNotStartWhatWasTakenBack) {
  Begin();
  ASSERT_TRUE(leases_.Add(1, {{.data_epoch = 0, .first_batch = 0, .end_batch = 3}}).ok());
  Ask({{"kind", "next"}, {"want", 3}, {"start", 1}});
  EXPECT_EQ(leases_.Recall(1).first_unused, 1);
  EXPECT_EQ(Ask({{"kind", "next"}, {"done", 1}, {"start", 2}})["started"],
            json::parse("[false, false]"));
  EXPECT_EQ(trainer_->counts().samples, kBatch);
  EXPECT_EQ(leases_.Progress()[0].batches_done, 1);
}

TEST_F(ScriptTrainerTest, WaitsForABatchAndForTheEnd) {
  Begin();
  EXPECT_THAT(Ask({{"kind", "next"}, {"want", 1}, {"start", 1}})["drawn"], IsEmpty());
  script_.Send({{"kind", "next"}, {"want", 1}, {"start", 1}, {"wait", true}});
  ASSERT_TRUE(leases_.Add(1, {{.data_epoch = 0, .first_batch = 0, .end_batch = 1}}).ok());
  trainer_->Wake();
  EXPECT_EQ(script_.Receive()["drawn"].size(), 1u);
  script_.Send({{"kind", "next"}, {"done", 1}, {"want", 1}, {"start", 1}, {"wait", true}});
  Ask({{"kind", "status"}});  // the first message has arrived, too
  trainer_->Finish();
  EXPECT_EQ(script_.Receive()["kind"], "request_weights");
  EXPECT_EQ(script_.Receive()["over"], true);
}

TEST_F(ScriptTrainerTest, SkippedBatchesAreProgressButNoWork) {
  trainer_->SetProgress(4, 0);
  Begin();
  ASSERT_TRUE(leases_.Add(1, {{.data_epoch = 0, .first_batch = 0, .end_batch = 3}}).ok());
  Ask({{"kind", "next"}, {"want", 2}, {"start", 2}});
  const json answer = Ask({{"kind", "next"}, {"skipped", 2}});
  EXPECT_EQ(leases_.Progress()[0].batches_done, 2);
  EXPECT_DOUBLE_EQ(answer["data_epochs"], 2.0 * kBatch / static_cast<double>(model_->samples));
  EXPECT_EQ(trainer_->counts().samples, 0);
  EXPECT_EQ(trainer_->counts().samples_per_second, 0);
}

TEST_F(ScriptTrainerTest, CountsABatchOnceIfTheCoordinatorAnswersItsReportAtOnce) {
  const double epochs = 1.0 * kBatch / static_cast<double>(model_->samples);
  on_starved_ = [this, epochs](bool starved) {
    if (starved) trainer_->SetProgress(2, epochs);
  };
  Begin();
  ASSERT_TRUE(leases_.Add(1, {{.data_epoch = 0, .first_batch = 0, .end_batch = 1}}).ok());
  Ask({{"kind", "next"}, {"want", 1}, {"start", 1}});
  const json answer = Ask({{"kind", "next"}, {"done", 1}});
  EXPECT_EQ(answer["members"], 2);
  EXPECT_DOUBLE_EQ(answer["data_epochs"], epochs);
}

TEST_F(ScriptTrainerTest, SkipsTheRestForAScriptThatStopsEarly) {
  Begin();
  script_.Send({{"kind", "next"}, {"skip", true}});
  Ask({{"kind", "status"}});  // the first message has arrived, too
  ASSERT_TRUE(leases_.Add(1, {{.data_epoch = 0, .first_batch = 0, .end_batch = 3}}).ok());
  trainer_->Wake();
  script_.link->Do([] {});
  EXPECT_EQ(leases_.Progress()[0].batches_done, 3);
  EXPECT_EQ(trainer_->counts().samples, 0);
  EXPECT_TRUE(trainer_->stops_early());
  trainer_->Finish();
  EXPECT_EQ(script_.Receive()["kind"], "request_weights");
  EXPECT_EQ(script_.Receive()["over"], true);
}

TEST_F(ScriptTrainerTest, TakesTheStepsAtTheEndAndTellsOfTheLastOne) {
  Begin();
  trainer_->Finish();
  EXPECT_EQ(script_.Receive()["kind"], "request_weights");
  SetBuffer({2, 2, 3});
  EXPECT_EQ(Ask({{"kind", "weights"}})["kind"], "buffer");
  EXPECT_THAT(Store(), ElementsAre(2, 2, 3));
  EXPECT_EQ(Ask({{"kind", "finish"}})["kind"], "request_weights");
  script_.link->Do([this] { EXPECT_THAT(last_steps_, IsEmpty()); });
  SetBuffer({2, 5, 3});  // with the gradients that it had accumulated
  script_.Send({{"kind", "weights"}});
  Ask({{"kind", "status"}});
  trainer_->Finish();  // again, under a new member id
  script_.link->Do([this] {
    EXPECT_THAT(last_steps_, ElementsAre(ElementsAre(2, 5, 3), ElementsAre(2, 5, 3)));
  });
}

TEST_F(ScriptTrainerTest, TellsTheScriptWhetherItIsTheChiefAndForwardsEachMessageOnce) {
  Begin();
  const json request = {{"kind", "next"}, {"want", 1}};
  EXPECT_EQ(Ask(request)["is_chief"], false);
  trainer_->SetChief({.is_chief = true, .message = "loss 1"});
  json answer = Ask(request);
  EXPECT_EQ(answer["is_chief"], true);
  EXPECT_EQ(answer["chief_state"], "loss 1");
  EXPECT_FALSE(Ask(request).contains("chief_state"));
  script_.Send({{"kind", "publish"}, {"text", "loss 0.5"}});
  Ask(request);
  EXPECT_EQ(trainer_->chief_message(), "loss 0.5");
}

TEST_F(ScriptTrainerTest, TheFinalAverageDoesNotWaitForAStalledScript) {
  Begin();
  trainer_->SetStalled(true);
  script_.link->Do([this] { EXPECT_THAT(last_steps_, IsEmpty()); });
  EXPECT_EQ(trainer_->activity().place(), ScriptActivity::Place::kOther);
  trainer_->Finish();
  trainer_->SetStalled(true);
  script_.link->Do([this] { EXPECT_THAT(last_steps_, ElementsAre(ElementsAre(1, 2, 3))); });
}

TEST_F(ScriptTrainerTest, AChiefThatHasResignedFinalizesOnlyIfItIsNamedAgain) {
  Begin();
  trainer_->SetChief({.is_chief = true});
  trainer_->Finalize([](const absl::StatusOr<train::Finalized>&) {});
  trainer_->SetChief({.is_chief = true, .resign = 7});
  EXPECT_EQ(Ask({{"kind", "finish"}})["kind"], "request_weights");
  script_.Send({{"kind", "weights"}});
  EXPECT_EQ(Ask({{"kind", "status"}})["kind"], "status");
  EXPECT_EQ(trainer_->activity().place(), ScriptActivity::Place::kWaiting);
  trainer_->SetChief({.is_chief = true});
  EXPECT_EQ(script_.Receive()["kind"], "finalize");
}

TEST_F(ScriptTrainerTest, TakesTheFinalWeightsFromTheScriptThatEvaluates) {
  Begin();
  trainer_->Finish();
  EXPECT_EQ(script_.Receive()["kind"], "request_weights");
  std::promise<absl::StatusOr<train::Finalized>> found;
  trainer_->Finalize(
      [&](absl::StatusOr<train::Finalized> result) { found.set_value(std::move(result)); });
  script_.Send({{"kind", "weights"}});
  script_.Receive();
  SetBuffer({1, 2, 3});
  script_.Send({{"kind", "weights"}});
  script_.Receive();
  script_.Send({{"kind", "finish"}});
  // It had the buffer: it gives it back with what it has done.
  EXPECT_EQ(script_.Receive()["kind"], "request_weights");
  script_.Send({{"kind", "weights"}});
  EXPECT_EQ(script_.Receive()["kind"], "finalize");
  SetBuffer({7, 8, 9});
  EXPECT_EQ(
      Ask({{"kind", "finalized"}, {"accuracy", 0.5}, {"metrics", {{"recall", 0.25}}}})["kind"],
      "saved");
  const auto result = found.get_future().get();
  ASSERT_TRUE(result.ok());
  EXPECT_EQ(result->result->accuracy, 0.5);
  EXPECT_EQ(result->result->metrics.at("recall"), 0.25);
  EXPECT_THAT(Store(), ElementsAre(7, 8, 9));
}

TEST_F(ScriptTrainerTest, AsksTheScriptForTheStateThatAJoinerNeeds) {
  Begin();
  EXPECT_EQ(trainer_->states().ForJoiner({}), std::nullopt);
  EXPECT_EQ(trainer_->states().ForJoiner({}), std::nullopt);  // asks once
  EXPECT_EQ(script_.Receive()["kind"], "state");
  script_.Send({{"kind", "state"}, {"whole", false}}, {FileOf("optimiser")});
  script_.link->Do([] {});
  while (!trainer_->states().ForJoiner({})) continue;
  EXPECT_EQ(trainer_->states().ForJoiner({})->bytes.size(), 9u);
}

}  // namespace
}  // namespace grapevine::script
