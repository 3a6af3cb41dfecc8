#include "base/last_message.h"

#include <array>
#include <memory>

#include "base/log.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace grapevine {
namespace {

TEST(LastMessageTest, IsKeptInMemoryBesideTheLog) {
  ::testing::internal::CaptureStderr();
  ASSERT_TRUE(StartLog({}).ok());
  const auto memory = std::make_shared<std::array<char, 8>>();
  KeepLastMessage(*memory, memory);
  LogInfo("two\nlines and more");
  EXPECT_STREQ(memory->data(), "two lin");
  LogInfo("one");
  EXPECT_STREQ(memory->data(), "one");
  ASSERT_TRUE(StartLog({}).ok());  // without it again
  EXPECT_THAT(::testing::internal::GetCapturedStderr(), ::testing::HasSubstr("lines and more"));
}

}  // namespace
}  // namespace grapevine
