#include "worker/assembly/environment.h"

#include <cstdlib>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace grapevine::worker {
namespace {

using ::testing::HasSubstr;

class EnvironmentTest : public ::testing::Test {
 protected:
  EnvironmentTest() {
    setenv("GRAPEVINE_HUB", "127.0.0.1:9", 1);
    setenv("GRAPEVINE_NAMESPACE", "default", 1);
    setenv("GRAPEVINE_JOB", "digits", 1);
    setenv("GRAPEVINE_POD", "digits-0-0", 1);
    for (const char* other : {"GRAPEVINE_THREADS", "GRAPEVINE_TOKEN", "GRAPEVINE_TRUSTED"}) {
      unsetenv(other);
    }
  }
};

TEST_F(EnvironmentTest, ReadsWhatIsThereAndFillsInTheRest) {
  const auto found = ReadEnvironment();
  ASSERT_TRUE(found.ok()) << found.status();
  EXPECT_EQ(found->coordinator, "127.0.0.1:9");
  EXPECT_EQ(found->listen, "127.0.0.1:0");
  EXPECT_EQ(found->threads, 1);
}

TEST_F(EnvironmentTest, NamesEachVariableThatIsMissing) {
  unsetenv("GRAPEVINE_HUB");
  setenv("GRAPEVINE_POD", "", 1);
  const auto found = ReadEnvironment();
  EXPECT_EQ(found.status().code(), absl::StatusCode::kInvalidArgument);
  EXPECT_THAT(std::string(found.status().message()), HasSubstr("GRAPEVINE_HUB GRAPEVINE_POD"));
}

TEST_F(EnvironmentTest, RefusesThreadsThatAreNoCount) {
  for (const char* threads : {"0", "-1", "two", "1.5", "99999"}) {
    setenv("GRAPEVINE_THREADS", threads, 1);
    EXPECT_THAT(std::string(ReadEnvironment().status().message()), HasSubstr("1 to 1024"))
        << threads;
  }
}

TEST_F(EnvironmentTest, ATokenIsForAnOperatorThatIsKnown) {
  setenv("GRAPEVINE_TOKEN", "/token", 1);
  const absl::Status status = ReadEnvironment().status();
  EXPECT_EQ(status.code(), absl::StatusCode::kInvalidArgument);
  EXPECT_THAT(std::string(status.message()), HasSubstr("GRAPEVINE_TRUSTED"));
  setenv("GRAPEVINE_TRUSTED", "PEM", 1);
  ASSERT_TRUE(ReadEnvironment().ok());
  EXPECT_EQ(ReadEnvironment()->token, "/token");
  EXPECT_EQ(ReadEnvironment()->trusted, "PEM");
}

}  // namespace
}  // namespace grapevine::worker
