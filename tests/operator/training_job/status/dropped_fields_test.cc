#include "operator/training_job/status/dropped_fields.h"

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace grapevine::training_job {
namespace {

TEST(DroppedFields, AreTheOutermostMissingOnesAndNotChangedOrAddedOnes) {
  const auto sent = R"({"a": {"b": 1, "c": ""}, "d": [{"e": 1}], "f": {"g": 0}})"_json;
  EXPECT_THAT(DroppedFields(sent, sent, "s"), testing::IsEmpty());
  EXPECT_THAT(DroppedFields(sent, R"({"a": {"b": 2}, "h": 1})"_json, "s"),
              testing::ElementsAre("s.a.c", "s.d", "s.f"));
  EXPECT_THAT(DroppedFields(sent, nullptr, "s"), testing::ElementsAre("s.a", "s.d", "s.f"));
}

}  // namespace
}  // namespace grapevine::training_job
