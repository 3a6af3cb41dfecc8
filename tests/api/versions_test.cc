#include "api/versions.h"

#include "gtest/gtest.h"

namespace grapevine::api {
namespace {

TEST(VersionsTest, TheHighestThatBothSpeakIsUsed) {
  EXPECT_EQ(*CommonVersion({3, 4}, {3, 3}), 3u);
  EXPECT_EQ(*CommonVersion({3, 3}, {3, 4}), 3u);
  EXPECT_EQ(*CommonVersion({3, 5}, {4, 6}), 5u);
}

TEST(VersionsTest, WithoutACommonOneBothRangesAreNamed) {
  EXPECT_EQ(CommonVersion({5, 6}, {3, 3}).status().message(),
            "protocol version 5 to 6, this end speaks 3");
  EXPECT_EQ(CommonVersion({1, 1}, {2, 3}).status().message(),
            "protocol version 1, this end speaks 2 to 3");
  EXPECT_FALSE(CommonVersion({4, 3}, {3, 4}).ok());
}

}  // namespace
}  // namespace grapevine::api
