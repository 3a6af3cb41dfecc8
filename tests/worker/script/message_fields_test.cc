#include "worker/script/message_fields.h"

#include <cmath>

#include "gtest/gtest.h"
#include "nlohmann/json.hpp"

namespace grapevine::script {
namespace {

TEST(ScriptMessages, AFieldOfAnotherTypeCountsAsMissing) {
  for (const char* text : {"null", "[1]", "{}"}) {
    nlohmann::json body;
    for (const char* name : {"steps", "loss", "due", "want"}) {
      body[name] = nlohmann::json::parse(text);
    }
    EXPECT_EQ(ReportIn(body).steps.count, 0);
    EXPECT_EQ(ReportIn(body).loss, std::nullopt);
    EXPECT_FALSE(HandOverIn(body).due);
    EXPECT_EQ(RequestIn(body).want, 0);
  }
}

TEST(ScriptMessages, AFinalLossOfNullIsNotFinite) {
  EXPECT_TRUE(std::isnan(ResultIn({{"loss", nullptr}}).loss.value_or(0)));
  EXPECT_EQ(ResultIn({{"accuracy", 1}}).loss, std::nullopt);
}

}  // namespace
}  // namespace grapevine::script
