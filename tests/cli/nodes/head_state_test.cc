#include "cli/nodes/head_state.h"

#include "gtest/gtest.h"

namespace grapevine::nodes {
namespace {

TEST(HeadState, ReadsAndWritesTheReleasedKeys) {
  const std::string text = R"({"format":1,"graph":{"g":1},"machines":{"m":2},"port":7070,)"
                           R"("secret":{"s":3},"terms":"hash","token":"abc"})";
  const HeadState state{.token = "abc",
                        .port = 7070,
                        .secret = {{"s", 3}},
                        .config_hash = "hash",
                        .nodes = {{"m", 2}},
                        .graph = {{"g", 1}}};
  EXPECT_EQ(SerializeHeadState(state), text);
  EXPECT_EQ(ParseHeadState(text), state);
}

TEST(HeadState, KeepsTheSlurmJobs) {
  const HeadState state{.slurm_jobs = {"7", "8_1"}};
  EXPECT_EQ(ParseHeadState(SerializeHeadState(state)), state);
  EXPECT_EQ(ParseHeadState(R"({"format":1,"slurmJobs":[7,{}]})"), HeadState());
}

TEST(HeadState, RejectsOtherFormats) {
  for (const char* text : {"", "{", "[]", "{}", R"({"format":2})"}) {
    EXPECT_EQ(ParseHeadState(text), std::nullopt) << text;
  }
}

TEST(HeadState, IgnoresFieldsOfTheWrongType) {
  EXPECT_EQ(ParseHeadState(R"({"format":1,"port":"x","token":1,"terms":[]})"), HeadState());
}

TEST(ConfigHash, ChangesOnlyWithWhatNodesAreCheckedAgainst) {
  api::TrainingJobSpec spec;
  const std::string hash = ConfigHash("1", spec, {}, {});
  EXPECT_NE(ConfigHash("2", spec, {}, {}), hash);
  EXPECT_NE(ConfigHash("1", spec, {{"train.py", "a"}}, {}), hash);
  EXPECT_NE(ConfigHash("1", spec, {}, {{"not UTF-8 \xff", "a"}}), hash);
  spec.workers.replicas = 7;
  EXPECT_EQ(ConfigHash("1", spec, {}, {}), hash);
  spec.algorithm = api::Algorithm::kApSgd;
  EXPECT_NE(ConfigHash("1", spec, {}, {}), hash);
}

}  // namespace
}  // namespace grapevine::nodes
