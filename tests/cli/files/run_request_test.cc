#include "cli/files/run_request.h"

#include <future>

#include "gtest/gtest.h"
#include "tests/temporary_folder.h"

namespace grapevine::files {
namespace {

class RunRequestTest : public ::testing::Test {
 protected:
  // What a run with this token gets of a request to scale to 3.
  std::optional<int> TakenWith(const std::string& token) const {
    auto sent = std::async(std::launch::async,
                           [this] { return SendRequest(folder_, RequestKind::kScale, 3, 600s); });
    std::optional<int> taken;
    while (sent.wait_for(1ms) != std::future_status::ready) {
      EXPECT_EQ(TakeRequest(folder_, RequestKind::kStop, token), std::nullopt);
      if (!taken) taken = TakeRequest(folder_, RequestKind::kScale, token);
    }
    EXPECT_TRUE(sent.get().ok());
    return taken;
  }

  const TemporaryFolder temporary_;
  const RunFolder folder_{temporary_.path()};
};

TEST_F(RunRequestTest, ARunTakesARequestOnlyWithItsToken) {
  EXPECT_TRUE(absl::IsUnavailable(SendRequest(folder_, RequestKind::kStop, 0, 0s)));
  temporary_.Write("web-ui.key", "token\n");
  EXPECT_EQ(TakenWith("token\n"), 3);
  EXPECT_EQ(TakenWith("other\n"), std::nullopt);
  EXPECT_EQ(TakenWith("a much longer token\n"), std::nullopt);
}

TEST_F(RunRequestTest, ARequestWithoutAnAnswerIsWithdrawn) {
  temporary_.Write("web-ui.key", "token\n");
  EXPECT_TRUE(absl::IsDeadlineExceeded(SendRequest(folder_, RequestKind::kStop, 0, 0s)));
  EXPECT_EQ(TakeRequest(folder_, RequestKind::kStop, "token\n"), std::nullopt);
}

}  // namespace
}  // namespace grapevine::files
