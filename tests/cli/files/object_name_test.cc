#include "cli/files/object_name.h"

#include "gtest/gtest.h"

namespace grapevine::files {
namespace {

TEST(ToObjectName, KeepsLettersDigitsAndInnerDashes) {
  EXPECT_EQ(ToObjectName("_My_Train2_", 20, "job"), "my-train2");
  EXPECT_EQ(ToObjectName("zürich", 20, "job"), "z--rich");
  EXPECT_EQ(ToObjectName("abc_def", 4, "job"), "abc");
  EXPECT_EQ(ToObjectName("__", 20, "job"), "job");
}

}  // namespace
}  // namespace grapevine::files
