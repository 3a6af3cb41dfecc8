#include "worker/checkpoint/event_file.h"

#include <chrono>
#include <filesystem>

#include "gtest/gtest.h"
#include "tests/temporary_folder.h"

namespace grapevine::checkpoint {
namespace {

using namespace std::chrono_literals;

// tests/python/curves_test.py reads the files with TensorBoard.
class EventFileTest : public ::testing::Test {
 protected:
  EventFileTest() {
    request_.set_folder(folder_.path() + "/curves/first");
    request_.add_points()->set_name("loss");
  }
  int64_t Files() const {
    return std::ranges::distance(std::filesystem::directory_iterator(request_.folder()));
  }

  TemporaryFolder folder_;
  topology::v1::WriteCurves request_;
  EventFile events_;
  const api::WallTime now_{1'800'000'000s};
};

TEST_F(EventFileTest, AppendsUntilItIsToldToBeginANewFile) {
  ASSERT_EQ(events_.Append(request_, now_), absl::OkStatus());
  ASSERT_EQ(events_.Append(request_, now_ + 1s), absl::OkStatus());
  EXPECT_EQ(Files(), 1);
  request_.set_new_file(true);
  ASSERT_EQ(events_.Append(request_, now_ + 2s), absl::OkStatus());
  EXPECT_EQ(Files(), 2);
}

TEST_F(EventFileTest, TriesAgainAMinuteAfterAFailure) {
  folder_.Write("curves", "a file in the place of the folder");
  EXPECT_FALSE(events_.Append(request_, now_).ok());
  std::filesystem::remove(folder_.path() + "/curves");
  EXPECT_EQ(events_.Append(request_, now_ + 59s), absl::OkStatus());
  EXPECT_FALSE(std::filesystem::exists(request_.folder()));
  EXPECT_EQ(events_.Append(request_, now_ + 60s), absl::OkStatus());
  EXPECT_EQ(Files(), 1);
}

}  // namespace
}  // namespace grapevine::checkpoint
