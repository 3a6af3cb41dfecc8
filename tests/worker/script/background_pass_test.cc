#include "worker/script/background_pass.h"

#include <string>

#include "gtest/gtest.h"

namespace grapevine::script {
namespace {

TEST(BackgroundPassTest, RunsAShortPassAtOnce) {
  std::string calls;
  BackgroundPass pass(BackgroundPass::kLeastElements - 1, [&] { calls += "done "; });
  pass.Start([&] { calls += "work "; }, [&] { calls += "then "; });
  EXPECT_FALSE(pass.running());
  pass.Finish();
  EXPECT_EQ(calls, "work then ");
}

TEST(BackgroundPassTest, LetsItsOwnerGoOnDuringALongPass) {
  std::string calls;
  std::promise<void> may_end;
  BackgroundPass pass(BackgroundPass::kLeastElements, [&] { calls += "done "; });
  pass.Start([&] { may_end.get_future().wait(); }, [&] { calls += "then "; });
  EXPECT_TRUE(pass.running());
  may_end.set_value();
  pass.Finish();
  pass.Finish();
  EXPECT_FALSE(pass.running());
  EXPECT_EQ(calls, "done then ");
}

}  // namespace
}  // namespace grapevine::script
