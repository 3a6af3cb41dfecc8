#include "worker/script/script_model.h"

#include <random>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/worker/script/imitated_script.h"

namespace grapevine::script {
namespace {

using nlohmann::json;
using ::testing::HasSubstr;

json Sound() {
  return {
      {"tensors", {{"weight", {2, 3}, true}, {"mean", {2}, false}, {"bias", json::array(), true}}},
      {"samples", 10},
      {"batch_size", 4},
      {"processes", 1},
      {"dataset", 11},
      {"data_epochs", 3},
      {"batches", 0},
      {"batches_before", 0},
      {"every", 0},
      {"shuffle", true}};
}

absl::StatusOr<std::shared_ptr<const ScriptModel>> Read(const json& text, size_t buffer_bytes) {
  return ReadScriptModel({.body = {{"kind", "model"}},
                          .files = {FileOf(text.dump()), MappedFile::Make(buffer_bytes)}});
}

constexpr size_t kBufferBytes = 9 * sizeof(float) + kMostDraws * 4 * sizeof(int32_t);

TEST(ScriptModel, PutsTrainedTensorsFirst) {
  const auto model = Read(Sound(), kBufferBytes);
  ASSERT_TRUE(model.ok()) << model.status();
  EXPECT_EQ((*model)->layout.size, 9u);
  EXPECT_EQ((*model)->layout.trained_size, 7u);
  EXPECT_EQ((*model)->layout.entries[1].name, "bias");
  EXPECT_EQ((*model)->weights().size(), 9u);
  EXPECT_EQ((*model)->order().size(), size_t{kMostDraws} * 4);
  EXPECT_TRUE((*model)->shuffled);
}

TEST(ScriptModel, AJobNeedNotEndWithAnEpoch) {
  json text = Sound();
  EXPECT_EQ((*Read(text, kBufferBytes))->total_epochs(), 3);
  text["batches"] = 4;  // an epoch has 3, of which the last is short
  EXPECT_DOUBLE_EQ((*Read(text, kBufferBytes))->total_epochs(), 1.4);
}

TEST(ScriptModel, NamesWhatIsWrong) {
  const auto wrong = [](const char* field, const json& value) {
    json text = Sound();
    text[field] = value;
    return std::string(Read(text, kBufferBytes).status().message());
  };
  EXPECT_THAT(wrong("tensors", json::array()), HasSubstr("no tensors"));
  EXPECT_THAT(wrong("tensors", {{"w", {0}, true}}),
              HasSubstr("tensor w has an invalid shape: [0]"));
  EXPECT_THAT(wrong("tensors", {{"w", {1 << 30, 1 << 30}, true}}), HasSubstr("tensor w"));
  EXPECT_THAT(wrong("samples", 0), HasSubstr("samples must be an integer of at least 1, got 0"));
  EXPECT_THAT(wrong("processes", 0),
              HasSubstr("processes must be an integer of at least 1, got 0"));
  for (const int coded : {4, -(1 << 18), 1 << 18}) {
    EXPECT_THAT(wrong("coded", coded), HasSubstr("coded must be whole chunks of trained weights"));
  }
  EXPECT_THAT(wrong("processes", 2), HasSubstr("the shared buffer must be"));
  EXPECT_THAT(wrong("processes", int64_t{1} << 62), HasSubstr("too large"));
  EXPECT_THAT(wrong("batch_size", "8"),
              HasSubstr("batch_size must be an integer of at least 1, got \"8\""));
  EXPECT_THAT(wrong("batches", -1), HasSubstr("batches must be an integer of at least 0, got -1"));
  EXPECT_THAT(wrong("data_epochs", 1.5),
              HasSubstr("data_epochs must be an integer of at least 1, got 1.5"));
  EXPECT_THAT(std::string(Read(Sound(), kBufferBytes - 4).status().message()),
              HasSubstr("the shared buffer must be"));
  EXPECT_THAT(std::string(ReadScriptModel({.body = {}, .files = {}}).status().message()),
              HasSubstr("no shared memory"));
}

// Whatever stands in the text, reading it ends, and what is read fits its buffer.
TEST(ScriptModel, SurvivesAnyText) {
  std::mt19937 random(7);
  const std::string sound = Sound().dump();
  for (int round = 0; round < 3000; ++round) {
    std::string text = sound;
    for (int edits = 1 + static_cast<int>(random() % 4); edits > 0; --edits) {
      const size_t at = random() % text.size();
      switch (random() % 3) {
        case 0:
          text[at] = static_cast<char>(random());
          break;
        case 1:
          text.erase(at, 1 + random() % 8);
          break;
        default:
          text.insert(at, text.substr(random() % text.size(), random() % 12));
      }
      if (text.empty()) text = "x";
    }
    const auto model =
        ReadScriptModel({.body = {}, .files = {FileOf(text), MappedFile::Make(kBufferBytes)}});
    if (model.ok()) {
      EXPECT_LE((*model)->weights().size_bytes(), kBufferBytes) << text;
    }
  }
}

}  // namespace
}  // namespace grapevine::script
