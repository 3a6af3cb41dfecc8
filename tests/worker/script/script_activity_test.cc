#include "worker/script/script_activity.h"

#include "gtest/gtest.h"

namespace grapevine::script {
namespace {

using Place = ScriptActivity::Place;

class ScriptActivityTest : public ::testing::Test {
 protected:
  uint32_t& Word(int index) {
    return reinterpret_cast<uint32_t*>(activity_.memory()->bytes().data())[index];
  }
  void Enter(int rank, Place place) {
    uint32_t& word = Word(1 + 3 * rank);
    word = (word / 256 + 1) * 256 + static_cast<uint32_t>(place);
  }

  ScriptActivity activity_;
};

TEST_F(ScriptActivityTest, ShowsThePlaceOfTheRankThatOthersWaitFor) {
  Enter(0, Place::kStep);
  Enter(1, Place::kLoader);
  EXPECT_EQ(activity_.place(), Place::kWaiting);
  activity_.SetWaiting(false);
  EXPECT_EQ(activity_.place(), Place::kLoader);
  activity_.NoteMessage();
  EXPECT_EQ(activity_.count(), 3u);
  EXPECT_TRUE(activity_.BeginFinalEvaluation());
  EXPECT_EQ(activity_.place(), Place::kEvaluation);
  activity_.NoteResult();
  EXPECT_EQ(activity_.place(), Place::kAfterFinish);
}

TEST_F(ScriptActivityTest, AChiefResignsOnceNoRankEvaluates) {
  activity_.SetRole(/*named=*/true, /*resign=*/0);
  Enter(1, Place::kEvaluation);
  activity_.SetRole(/*named=*/true, /*resign=*/7);
  EXPECT_FALSE(activity_.role().is_chief);
  EXPECT_NE(activity_.role().term, Word(0));
  EXPECT_EQ(activity_.Resigned(), 0u);
  Enter(1, Place::kLoader);
  EXPECT_EQ(activity_.Resigned(), 7u);
}

TEST_F(ScriptActivityTest, AFormerChiefGetsTheFinalModelOnlyInANewTerm) {
  activity_.SetRole(/*named=*/true, /*resign=*/0);
  activity_.SetRole(/*named=*/true, /*resign=*/7);
  activity_.SetRole(/*named=*/false, /*resign=*/0);
  EXPECT_FALSE(activity_.BeginFinalEvaluation());
  activity_.SetRole(/*named=*/true, /*resign=*/0);
  EXPECT_EQ(activity_.role().term, 1u);
  EXPECT_EQ(Word(0), 1u);
  EXPECT_TRUE(activity_.BeginFinalEvaluation());
  activity_.SetRole(/*named=*/true, /*resign=*/8);
  EXPECT_EQ(activity_.Resigned(), 0u);
  EXPECT_TRUE(activity_.role().is_chief);
}

}  // namespace
}  // namespace grapevine::script
