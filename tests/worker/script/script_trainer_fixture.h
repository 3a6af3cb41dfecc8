#pragma once

#include <algorithm>
#include <atomic>
#include <functional>
#include <memory>
#include <vector>

#include "gtest/gtest.h"
#include "tests/worker/script/imitated_script.h"
#include "worker/script/script_trainer.h"

namespace grapevine::script {

inline constexpr int64_t kSamples = 10;
inline constexpr int64_t kBatch = 4;  // 4, 4 and 2 samples
inline constexpr uint64_t kSeed = 5;

// A script with three weights, and what is around its trainer.
class ScriptTrainerTest : public testing::Test {
 protected:
  static std::shared_ptr<const ScriptModel> ModelOf(size_t elements) {
    auto model = std::make_shared<ScriptModel>();
    model->layout =
        store::MakeParameterLayout({{.name = "weight", .shape = {static_cast<int64_t>(elements)}}});
    model->samples = model->dataset_samples = kSamples;
    model->batch_size = kBatch;
    model->epochs = 2;
    model->shuffled = true;
    model->buffer =
        MappedFile::Make(elements * sizeof(float) + kMostDraws * kBatch * sizeof(int32_t));
    return model;
  }

  explicit ScriptTrainerTest(size_t elements = 3, size_t coded = 0)
      : model_(ModelOf(elements)),
        store_(model_->weights(), std::min(elements - 1, wire::kChunkElements), elements, coded) {
    SetBuffer({1, 2, 3});
    trainer_ = std::make_unique<ScriptTrainer>(
        ScriptTrainerOptions{
            .seed = kSeed,
            .on_hand_over =
                [this](const gossip::HandedOver& event, std::function<void(ModelPart)> done) {
                  ++steps_;
                  parts_.OnHandOver(Time(), event.part, 1s);
                  const auto end = [this, done = std::move(done), share = event.next_share] {
                    done(parts_.Next(share));
                  };
                  holds_ ? exchanged_.push_back(end) : end();
                },
            .on_edit = [this](uint32_t step) { edits_.emplace_back(step, Store()); },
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
  nlohmann::json Ask(const nlohmann::json& request) {
    script_.Send(request);
    return script_.Receive();
  }

  // An exchange adds so much to this chunk.
  void Mix(uint32_t chunk, float change) {
    const std::vector<float> own(store_.ChunkElements(chunk)), peer(own.size(), 2 * change);
    const auto bytes = std::as_bytes(std::span(peer));
    store_.Mix(store_.grid().RangeOf(chunk), api::Encoding::kFloat32, std::as_bytes(std::span(own)),
               {&bytes, 1});
    script_.link->Do([&] {
      parts_.OnBegun(chunk);
      parts_.OnReached(chunk + 1);
    });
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
  ScriptStore store_;
  gossip::FreshParts parts_{store_.chunks()};  // on the link's thread
  std::function<void(bool)> on_starved_ = [](bool) {};
  train::LeaseQueue leases_{
      {.batches_per_epoch = 3, .on_starved = [this](bool starved) { on_starved_(starved); }}};
  std::atomic<int> steps_ = 0;
  std::atomic<bool> holds_ = false;               // exchanges end only when the test says so
  std::vector<std::function<void()>> exchanged_;  // for each such hand-over; on the link's thread
  std::vector<std::vector<float>> last_steps_;    // the store at each; on the link's thread
  std::vector<std::pair<uint32_t, std::vector<float>>> edits_;  // their steps, and the store then
  absl::Status failure_;
  std::unique_ptr<ScriptTrainer> trainer_;
};

}  // namespace grapevine::script
