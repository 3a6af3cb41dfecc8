#include "worker/script/script_batches.h"

#include <deque>
#include <random>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace grapevine::script {
namespace {

using nlohmann::json;
using ::testing::Each;
using ::testing::ElementsAre;

constexpr int64_t kSmallBatch = 2;

// Seven samples: three batches, and one sample that is dropped.
class ScriptBatchesTest : public testing::Test {
 protected:
  ScriptBatchesTest() {
    model_.layout = store::MakeParameterLayout({{.name = "weight", .shape = {1}}});
    model_.samples = model_.dataset_samples = 7;
    model_.batch_size = kSmallBatch;
    model_.buffer = MappedFile::Make(sizeof(float) + kMostDraws * kSmallBatch * sizeof(int32_t));
    batches_.SetBatching({model_.samples, kSmallBatch});
  }

  ScriptModel model_;
  train::LeaseQueue leases_{{.batches_per_epoch = 3}};
  ScriptBatches batches_{1, model_, leases_};
};

TEST_F(ScriptBatchesTest, KeepsTheOrderOfADataSetThatIsNotShuffled) {
  ASSERT_TRUE(leases_.Add(1, {{.data_epoch = 0, .first_batch = 1, .end_batch = 3}}).ok());
  EXPECT_EQ((*batches_.Answer({.start = 2, .want = 2}))["started"], json::parse("[true, true]"));
  EXPECT_THAT(model_.order().first(4), ElementsAre(2, 3, 4, 5));
}

TEST_F(ScriptBatchesTest, CountsWhatIsDoneInTurn) {
  ASSERT_TRUE(leases_.Add(1, {{.data_epoch = 0, .first_batch = 0, .end_batch = 3}}).ok());
  batches_.Answer({.start = 2, .want = 3});
  EXPECT_EQ(batches_.Done(1).samples, kSmallBatch);
  EXPECT_TRUE(batches_.working());
  EXPECT_EQ(leases_.Progress()[0].batches_done, 1);
  EXPECT_EQ(batches_.Done(5).samples, kSmallBatch);  // no more than were started
  EXPECT_FALSE(batches_.working());
}

TEST_F(ScriptBatchesTest, NamesTheLastBatchesThatAreDoneOnce) {
  ASSERT_TRUE(leases_.Add(1, {{.data_epoch = 4, .first_batch = 0, .end_batch = 3}}).ok());
  batches_.Answer({.start = 3, .want = 3});
  batches_.Done(2);
  EXPECT_THAT(batches_.TakeLastDone(1), ElementsAre(api::BatchRange{4, 1, 2}));
  EXPECT_THAT(batches_.TakeLastDone(5), ElementsAre(api::BatchRange{4, 0, 1}));
}

TEST_F(ScriptBatchesTest, SkipsWhatIsLeft) {
  ASSERT_TRUE(leases_.Add(1, {{.data_epoch = 0, .first_batch = 0, .end_batch = 3}}).ok());
  batches_.Answer({.start = 1, .want = 2});
  EXPECT_EQ(batches_.Skip().samples, 3 * kSmallBatch);
  EXPECT_EQ(leases_.Progress()[0].batches_done, 3);
  leases_.SetConnected(false);
  EXPECT_EQ(batches_.Skip().samples, 0);  // those drawn at random never end
}

TEST_F(ScriptBatchesTest, DrawsAtRandomWhileTheCoordinatorIsAway) {
  EXPECT_EQ(batches_.Answer({.start = 1, .want = 1, .waits = true}), std::nullopt);
  leases_.SetConnected(false);
  const auto answer = batches_.Answer({.start = 1, .want = 2, .waits = true});
  ASSERT_TRUE(answer.has_value());
  EXPECT_EQ((*answer)["drawn"].size(), 2u);
  EXPECT_THAT((*answer)["drawn"],
              Each(testing::Truly([](const json& draw) { return draw[3] == false; })));
  EXPECT_EQ(batches_.Done(1).unleased, kSmallBatch);
}

// A script that draws by itself, with batches of its own size, in a job with others.
struct Cutter {
  Cutter(api::Batching job, int64_t batch_size, int64_t processes = 1)
      : model{.samples = job.samples,
              .batch_size = batch_size,
              .processes = processes,
              .buffer = MappedFile::Make(kMostDraws * batch_size * processes * sizeof(int32_t))} {
    batches.SetBatching(job);
  }
  void Lease(uint64_t id, int64_t first, int64_t end, int64_t epoch = 0) {
    ASSERT_TRUE(leases.Add(id, {{epoch, first, end}}).ok());
  }
  json Ask(const ScriptBatches::Request& request) {
    return batches.Answer(request).value_or(
        json{{"drawn", json::array()}, {"started", json::array()}});
  }

  ScriptModel model;
  train::LeaseQueue leases{{}};
  ScriptBatches batches{1, model, leases};
};

TEST(OwnBatches, OneOfTheJobsIsDoneWithItsLastSample) {
  Cutter cutter({100, 10}, 4);
  cutter.Lease(1, 2, 4);
  EXPECT_EQ(cutter.Ask({.start = 3, .want = 3})["drawn"],
            json::parse("[[0, 20, 4, true], [0, 24, 4, true], [0, 28, 4, true]]"));
  EXPECT_EQ(cutter.batches.Done(2).samples, 8);
  EXPECT_EQ(cutter.leases.Progress()[0].batches_done, 0);
  cutter.batches.Done(1);
  EXPECT_EQ(cutter.leases.Progress()[0].batches_done, 1);
}

TEST(OwnBatches, TheLastStepOfAllWorkersDividesTheSamplesThatAreLeft) {
  Cutter cutter({17, 4, /*step_batches=*/3}, 4);
  ASSERT_TRUE(cutter.leases.Add(1, {{0, 2, 6}}, /*place=*/7).ok());
  EXPECT_EQ(cutter.Ask({.start = 4, .want = 4})["drawn"],
            json::parse("[[0, 8, 4, true, 7], [0, 12, 1, true, 8], [0, 13, 2, true, 9], "
                        "[0, 15, 2, true, 10]]"));
  EXPECT_EQ(cutter.batches.Done(4).samples, 9);
}

TEST(OwnBatches, AWorkerWithSmallerOnesMakesNoStepBeyondTheSamplesOfTheLastStep) {
  Cutter cutter({33, 8, /*step_batches=*/3}, 2);
  cutter.Lease(1, 3, 5);
  EXPECT_EQ(
      cutter.Ask({.start = 8, .want = 8})["drawn"],
      json::parse("[[0, 24, 2, true], [0, 26, 1, true], [0, 27, 2, true], [0, 29, 1, true]]"));
  EXPECT_EQ(cutter.batches.Done(4).samples, 6);
  EXPECT_EQ(cutter.leases.Progress()[0].batches_done, 2);
}

TEST(OwnBatches, APlaceCountsBatchesOfTheWorkersOwnSize) {
  Cutter cutter({64, 4, /*step_batches=*/4}, 8);
  ASSERT_TRUE(cutter.leases.Add(1, {{0, 12, 14}}, /*place=*/6).ok());
  EXPECT_EQ(cutter.Ask({.start = 1, .want = 1})["drawn"], json::parse("[[0, 48, 8, true, 3]]"));
}

TEST(OwnBatches, AWorkerForWhichNoSampleIsLeftRepeatsOne) {
  Cutter cutter({13, 4, /*step_batches=*/3}, 4);
  cutter.Lease(1, 3, 4);
  EXPECT_EQ(cutter.Ask({.start = 1, .want = 1})["drawn"], json::parse("[[0, 12, 1, true]]"));
  EXPECT_EQ(cutter.batches.Done(1).samples, 0);
  EXPECT_EQ(cutter.leases.Progress()[0].batches_done, 1);
}

TEST(OwnBatches, AShortOneWaitsForTheNextLeaseWhileTheScriptHasWork) {
  Cutter cutter({100, 2}, 3, /*processes=*/2);
  cutter.Lease(1, 0, 4);
  EXPECT_EQ(cutter.Ask({.want = 2})["drawn"], json::parse("[[0, 0, 6, true]]"));
  cutter.Lease(2, 10, 13);
  EXPECT_EQ(cutter.Ask({.want = 2})["drawn"], json::parse("[[0, 6, 6, true]]"));
  EXPECT_THAT(cutter.model.order().first(6), ElementsAre(6, 7, 20, 21, 22, 23));
  EXPECT_EQ(cutter.Ask({.want = 2, .waits = true})["drawn"], json::parse("[[0, 24, 2, true]]"));
}

TEST(OwnBatches, HaveTheSamplesOfOneEpoch) {
  Cutter cutter({10, 2}, 8);
  cutter.Lease(1, 2, 4);
  cutter.Lease(2, 4, 5, /*epoch=*/1);
  EXPECT_EQ(cutter.Ask({.want = 3})["drawn"], json::parse("[[0, 4, 4, true], [1, 8, 2, true]]"));
}

TEST(OwnBatches, EndWhereTheSamplesDoIfTheJobHasRoundedThemUp) {
  Cutter cutter({32, 16}, 4);
  cutter.model.samples = 20;
  cutter.Lease(1, 1, 2);
  EXPECT_EQ(cutter.Ask({.start = 4, .want = 4})["drawn"], json::parse("[[0, 16, 4, true]]"));
  cutter.batches.Done(1);
  EXPECT_EQ(cutter.leases.Progress()[0].batches_done, 1);
}

// Leases come and are recalled at any time, while the script prepares batches ahead.
TEST(OwnBatches, EachSampleIsTrainedOnOnceOrGivenBack) {
  for (uint32_t seed = 0; seed < 300; ++seed) {
    std::mt19937 random(seed);
    const auto up_to = [&](int64_t most) { return 1 + static_cast<int64_t>(random() % most); };
    const int64_t size = up_to(9), count = 60;
    Cutter cutter({count * size, size}, up_to(9), up_to(3));
    std::vector<int> trained(count * size);
    std::vector<api::BatchRange> kept;  // by lease
    std::deque<std::vector<int32_t>> prepared;
    const auto ask = [&](const ScriptBatches::Request& request) {
      const json answer = cutter.Ask(request);
      int64_t place = 0;
      for (const json& draw : answer["drawn"]) {
        const auto samples = cutter.model.order().subspan(place++ * cutter.model.step_samples(),
                                                          draw[2].get<size_t>());
        prepared.emplace_back(samples.begin(), samples.end());
      }
      for (const json& started : answer["started"]) {
        for (const int32_t sample : prepared.front()) trained[sample] += started == true ? 1 : 0;
        prepared.pop_front();
      }
      return !answer["drawn"].empty() || !answer["started"].empty();
    };
    for (int64_t next = 0; next < count;) {
      kept.push_back({0, next, std::min(count, next + up_to(7))});
      next = kept.back().end_batch;
      cutter.Lease(kept.size(), kept.back().first_batch, next);
      ask({.start = up_to(3) - 1, .want = up_to(4)});
      cutter.batches.Done(up_to(3) - 1);
      if (up_to(3) > 1) continue;
      const int64_t lease = up_to(std::ssize(kept));
      api::BatchRange& range = kept[lease - 1];
      range.end_batch = range.first_batch + cutter.leases.Recall(lease).first_unused;
    }
    while (ask({.start = 1, .want = 1, .waits = true})) cutter.batches.Done(count * size);
    cutter.batches.Done(count * size);
    std::vector<int> expected(count * size);
    for (const api::BatchRange& range : kept) {
      std::fill_n(expected.begin() + range.first_batch * size, range.size() * size, 1);
    }
    ASSERT_EQ(trained, expected) << "seed " << seed;
    for (const train::LeaseProgress& progress : cutter.leases.Progress()) {
      ASSERT_EQ(progress.batches_done, kept[progress.lease - 1].size()) << "seed " << seed;
    }
  }
}

}  // namespace
}  // namespace grapevine::script
