#include "worker/script/script_trainer.h"

#include <cmath>
#include <future>
#include <limits>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/worker/script/imitated_script.h"
#include "worker/train/permutation.h"

namespace grapevine::script {
namespace {

using nlohmann::json;
using ::testing::ElementsAre;
using ::testing::IsEmpty;

constexpr int64_t kSamples = 10;
constexpr int64_t kBatch = 4;  // 4, 4 and 2 samples
constexpr uint64_t kSeed = 5;

// A script with three weights, and what is around its trainer.
class ScriptTrainerTest : public testing::Test {
 protected:
  explicit ScriptTrainerTest(size_t elements = 3)
      : store_(elements, std::min(elements - 1, wire::kChunkElements)) {
    auto model = std::make_shared<ScriptModel>();
    model->layout =
        store::MakeParameterLayout({{.name = "weight", .shape = {static_cast<int64_t>(elements)}}});
    model->samples = model->dataset_samples = kSamples;
    model->batch_size = kBatch;
    model->epochs = 2;
    model->shuffled = true;
    model->buffer =
        MappedFile::Make(elements * sizeof(float) + kMostDraws * kBatch * sizeof(int32_t));
    model_ = model;
    SetBuffer({1, 2, 3});
    trainer_ = std::make_unique<ScriptTrainer>(
        ScriptTrainerOptions{.seed = kSeed,
                             .on_hand_over =
                                 [this](const gossip::HandedOver&, std::function<void()> done) {
                                   ++steps_;
                                   holds_ ? exchanged_.push_back(std::move(done)) : done();
                                 },
                             .on_last_step = [this] { last_steps_.push_back(Store()); },
                             .on_failure = [this](const absl::Status& why) { failure_ = why; }},
        *script_.link, model_, store_, leases_);
    trainer_->Start();
  }
  ~ScriptTrainerTest() override { trainer_->Stop(); }

  void SetBuffer(const std::vector<float>& values) {
    std::ranges::copy(values, model_->weights().begin());
  }
  std::vector<float> Buffer() const { return {model_->weights().begin(), model_->weights().end()}; }
  std::vector<float> Store() const {
    std::vector<float> values(store_.elements());
    store_.Read(values);
    return values;
  }
  // It becomes a member with the weights that the script began with.
  void Begin() {
    trainer_->LoadOwnStart();
    trainer_->TakeWeights();
    trainer_->Resume();
    EXPECT_EQ(script_.Receive()["add"], false);
  }
  json Ask(const json& request) {
    script_.Send(request);
    return script_.Receive();
  }

  // Hands over these weights. The exchanges that follow do not end yet.
  void HandOverAndHold(const std::vector<float>& weights) {
    holds_ = true;
    SetBuffer(weights);
    script_.Send({{"kind", "weights"}, {"due", true}});
    EXPECT_EQ(Ask({{"kind", "status"}})["kind"], "status");
  }
  void EndExchanges(size_t hand_over) {
    script_.link->Do([&] { exchanged_.at(hand_over)(); });
  }

  ImitatedScript script_;
  std::shared_ptr<const ScriptModel> model_;
  store::HostStore store_;
  std::function<void(bool)> on_starved_ = [](bool) {};
  train::LeaseQueue leases_{
      {.batches_per_epoch = 3, .on_starved = [this](bool starved) { on_starved_(starved); }}};
  std::atomic<int> steps_ = 0;
  std::atomic<bool> holds_ = false;               // exchanges end only when the test says so
  std::vector<std::function<void()>> exchanged_;  // for each such hand-over; on the link's thread
  std::vector<std::vector<float>> last_steps_;    // the store at each; on the link's thread
  absl::Status failure_;
  std::unique_ptr<ScriptTrainer> trainer_;
};

TEST_F(ScriptTrainerTest, BeginsWithTheScriptsOwnWeights) {
  Begin();
  EXPECT_THAT(Store(), ElementsAre(1, 2, 3));
  EXPECT_THAT(Buffer(), ElementsAre(1, 2, 3));
}

TEST_F(ScriptTrainerTest, CountsTheScriptsWorkAndThePeersOnce) {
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

TEST_F(ScriptTrainerTest, DoesNotRoundTheWeightsOfAWorkerThatIsAlone) {
  Begin();
  SetBuffer({1e-9f, -0.1f, 0.001f});
  Ask({{"kind", "weights"}, {"due", true}, {"steps", 1}});
  EXPECT_THAT(Store(), ElementsAre(1e-9f, -0.1f, 0.001f));
  EXPECT_THAT(Buffer(), ElementsAre(0, 0, 0));
}

TEST_F(ScriptTrainerTest, HandsBackWhatTheExchangesAfterAHandOverHaveChanged) {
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

TEST_F(ScriptTrainerTest, LooksAheadOnlyAfterAnExchange) {
  trainer_->SetProgress(4, 0);
  Begin();
  SetBuffer({3, 2, 3});
  Ask({{"kind", "weights"}, {"due", true}, {"steps", 1}});
  EXPECT_THAT(Buffer(), ElementsAre(0, 0, 0));
  store_.CountExchange();
  SetBuffer({5, 2, 3});
  Ask({{"kind", "next"}, {"want", 1}, {"steps", 1}});
  Ask({{"kind", "weights"}, {"due", true}, {"steps", 1}});
  EXPECT_THAT(Buffer(), ElementsAre(testing::FloatNear(Lookahead(4, 1), 1e-6f), 0, 0));
  EXPECT_GT(Buffer()[0], 0);
  EXPECT_THAT(Store(), ElementsAre(5, 2, 3));
}

TEST_F(ScriptTrainerTest, HandsBackAtOnceToAScriptThatAsks) {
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

TEST_F(ScriptTrainerTest, LosesNoStepIfTheJobEndsWhileExchangesAreAwaited) {
  Begin();
  HandOverAndHold({3, 2, 3});
  trainer_->Finish();
  EXPECT_EQ(script_.Receive()["kind"], "buffer");
  EXPECT_EQ(script_.Receive()["kind"], "request_weights");
  SetBuffer({3, 5, 3});
  EXPECT_EQ(Ask({{"kind", "weights"}, {"due", true}})["kind"], "buffer");
  EXPECT_THAT(Store(), ElementsAre(3, 5, 3));
}

TEST_F(ScriptTrainerTest, GivesTheScriptWeightsThatHaveReplacedItsOwnWhileExchangesAreAwaited) {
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

class LargeScriptTrainerTest : public ScriptTrainerTest {
 protected:
  LargeScriptTrainerTest() : ScriptTrainerTest(BackgroundPass::kLeastElements) {}
};

TEST_F(LargeScriptTrainerTest, AnswersRequestsForBatchesWhileItMerges) {
  Begin();
  SetBuffer({5});
  store_.Apply([this](size_t offset, std::span<float>, std::span<float>) {
    if (offset > 0) return;
    // The merge cannot get past this chunk meanwhile.
    script_.Send({{"kind", "weights"}, {"due", true}});
    EXPECT_EQ(Ask({{"kind", "next"}, {"want", 1}})["kind"], "next");
  });
  EXPECT_EQ(script_.Receive()["add"], true);
  EXPECT_EQ(Store()[0], 5);
  EXPECT_EQ(Buffer()[0], 0);
}

TEST_F(LargeScriptTrainerTest, LosesNoStepIfTheJobEndsDuringAMerge) {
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
class PartsScriptTrainerTest : public ScriptTrainerTest {
 protected:
  static constexpr size_t kElements = 13 * wire::kChunkElements + 5;

  PartsScriptTrainerTest() : ScriptTrainerTest(kElements) {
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
    for (const auto& [first, end] : Ranges(answer_, "next_part")) {
      std::copy_n(&weights_[first], end - first, &buffer[first]);
      copied += static_cast<double>(end - first) / kElements;
    }
    json message{{"kind", "weights"},
                 {"due", true},
                 {"part", answer_.contains("next_part")},
                 {"steps", 1},
                 {"rate_sum", 1},
                 {"step_seconds", 100},
                 {"copy_seconds", 1000 * copied}};
    if (estimate > 0) message["step_length"] = estimate;
    answer_ = Ask(message);
    if (answer_["add"] == false) std::ranges::fill(weights_, 0.0f);
    for (const auto& [first, end] : Ranges(answer_, "changes")) {
      for (size_t i = first; i < end; ++i) weights_[i] += buffer[i];
    }
  }
  // An exchange adds 100 to this chunk.
  void Mix(uint32_t chunk) {
    const std::vector<float> own(store_.ChunkElements(chunk)), peer(own.size(), 200);
    const auto bytes = std::as_bytes(std::span(peer));
    store_.Mix(store_.grid().RangeOf(chunk), api::Encoding::kFloat32, std::as_bytes(std::span(own)),
               {&bytes, 1});
  }

  std::vector<float> weights_ = std::vector<float>(kElements);  // the script's
  json answer_ = json::object();
};

TEST_F(PartsScriptTrainerTest, CountsEachStepAndEachChangeOnce) {
  for (uint32_t chunk = 0; chunk < store_.chunks(); chunk += 2) {
    Mix(chunk);
    Mix(chunk + 1);
    ASSERT_TRUE(answer_.contains("next_part"));
    Step(1);
    EXPECT_EQ(answer_["changes"], RangesOf({chunk, chunk + 1}, store_.grid()));
  }
  EXPECT_EQ(std::ranges::count(weights_, 109), kElements);
  EXPECT_TRUE(Store() != weights_) << "some chunks lack steps";
  trainer_->Finish();
  EXPECT_EQ(script_.Receive()["kind"], "request_weights");
  Step(1);  // a part that has crossed the request
  EXPECT_EQ(script_.Receive()["kind"], "request_weights");
  Step(0);
  EXPECT_EQ(std::ranges::count(Store(), 110), kElements);
}

TEST_F(PartsScriptTrainerTest, TellsTheScriptThatAWeightIsAveragedOnceInACycle) {
  trainer_->NoteExchange(/*took=*/std::nullopt, /*share=*/1, /*chunk_delay=*/{});
  Step(1);
  ASSERT_TRUE(answer_.contains("next_part"));
  // A copy of the model takes at least 10 steps, and copies may take 15 % of the time.
  EXPECT_GE(answer_["plan"]["exchange_steps"], 10 / 0.15);
}

TEST_F(PartsScriptTrainerTest, NoPeerSeesAPartThatIsTooLargeOrNotFinite) {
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

TEST_F(PartsScriptTrainerTest, HealthyStepsDoNotHideALargeOne) {
  const double length = std::sqrt(kElements);
  // Parts follow the exchange, so each has the steps of a whole cycle.
  for (uint32_t i = 0; i < 2 * store_.chunks() + 3; ++i) {
    Mix(i % store_.chunks());
    Step(1, length);
  }
  const std::vector<float> before = Store();
  Step(600, 600 * length);
  Step(1, length);
  EXPECT_EQ(answer_["discarded"], true);
  EXPECT_TRUE(Store() == before && weights_ == before);
  EXPECT_EQ(trainer_->counts().updates.rejected, 1);
}

TEST_F(PartsScriptTrainerTest, AWrongEstimateCostsOneWholeHandOverAndNoStep) {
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

TEST_F(ScriptTrainerTest, TellsTheScriptWhatTheJobOverrides) {
  Begin();
  trainer_->SetOverrides({.exchanges = {.every = 7}, .lr_scale = "linear"});
  const json plan = Ask({{"kind", "next"}, {"want", 1}})["plan"];
  EXPECT_EQ(plan["every"], 7);
  EXPECT_EQ(plan["lr_scale"], "linear");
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

TEST_F(ScriptTrainerTest, TellsAScriptThatListensOfAnExchangeOnceAndItsFetchOwesNone) {
  Begin();
  Ask({{"kind", "weights"}, {"due", true}});
  trainer_->NoteExchange(1ms, 1);
  EXPECT_EQ(Ask({{"kind", "status"}})["kind"], "status") << "it does not listen";
  SetBuffer({1, 2, 3});
  Ask({{"kind", "weights"}, {"due", true}, {"listens", true}});
  store_.LoadWeights(0, std::vector<float>{2, 2});
  trainer_->NoteExchange(1ms, 1);
  trainer_->NoteExchange(1ms, 1);
  EXPECT_EQ(script_.Receive()["kind"], "mixed");
  SetBuffer({1, 2, 4});
  EXPECT_EQ(Ask({{"kind", "weights"}})["kind"], "buffer");
  EXPECT_THAT(Buffer(), ElementsAre(1, 0, 0));
  EXPECT_THAT(Store(), ElementsAre(2, 2, 4));
  EXPECT_EQ(steps_, 2);
}

TEST_F(ScriptTrainerTest, KeepsSoundWeightsFromAScriptThatHasLostIts) {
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

TEST_F(ScriptTrainerTest, AResetOfTheOptimiserCountsAsASkippedStep) {
  Begin();
  EXPECT_FALSE(Ask({{"kind", "weights"}, {"resets", 1}}).contains("discarded"));
  EXPECT_EQ(trainer_->counts().skipped_steps, 1);
}

TEST_F(ScriptTrainerTest, AddsNoChunkOfAnUpdateThatIsNotFinite) {
  Begin();
  SetBuffer({5, 5, std::numeric_limits<float>::quiet_NaN()});
  EXPECT_EQ(Ask({{"kind", "weights"}})["discarded"], true);
  EXPECT_THAT(Store(), ElementsAre(1, 2, 3));
}

TEST_F(ScriptTrainerTest, DoesNotGiveUpWhileTheCoordinatorWouldReplaceIt) {
  trainer_->SetGuard({.rejects = true});
  Begin();
  for (int i = 0; i < 30; ++i) {
    SetBuffer({std::numeric_limits<float>::infinity(), 0, 0});
    Ask({{"kind", "weights"}});
  }
  EXPECT_TRUE(failure_.ok());
  EXPECT_EQ(trainer_->counts().skipped_steps, 30);
}

TEST_F(ScriptTrainerTest, RejectsALargeUpdateUnlessTheScriptExplainsIt) {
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

TEST_F(ScriptTrainerTest, NeverRejectsAChangeOfTheSizeOfRoundingToBFloat16) {
  trainer_->SetGuard({.rejects = true, .peers = {.length = 1e-9, .size = 1e-9}});
  Begin();
  SetBuffer({1 + 1.0f / 256, 2 + 2.0f / 256, 3 + 3.0f / 256});
  EXPECT_EQ(Ask({{"kind", "weights"}, {"rate_sum", 1}})["add"], true);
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
