#include "operator/authority/token_review.h"

#include <string_view>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/operator/authority/reviewed_pod.h"

namespace grapevine::authority {
namespace {

using nlohmann::json;
using ::testing::HasSubstr;

TEST(TokenReviewTest, AsksForOneAudience) {
  const json review = TokenReviewOf("t", kAudience);
  EXPECT_EQ(review["kind"], "TokenReview");
  EXPECT_EQ(review["spec"], json({{"token", "t"}, {"audiences", {kAudience}}}));
}

TEST(TokenReviewTest, TakesTheVeryPodAlone) {
  EXPECT_TRUE(CheckTokenReview(GoodReview(), kAudience, kClaim).ok());
  const struct {
    const char* at;
    json value;
    const char* reason;
  } cases[] = {
      {"/status", nullptr, "this cluster did not issue it"},
      {"/status/authenticated", false, "this cluster did not issue it"},
      {"/status/authenticated", "true", "this cluster did not issue it"},
      {"/status/audiences", json::array(), "not for grapevine.dev/topology"},
      {"/status/audiences", {"https://kubernetes.default.svc"}, "not for grapevine.dev/topology"},
      {"/status/audiences", kAudience, "not for grapevine.dev/topology"},
      {"/status/user", nullptr, "not to namespace ml"},
      {"/status/user/username", "system:serviceaccount:mll:default", "not to namespace ml"},
      {"/status/user/username", "system:node:ml", "not to namespace ml"},
      {"/status/user/username", 3, "not to namespace ml"},
      {"/status/user/extra", json::object(), "not bound to a pod"},
      {"/status/user/extra", {1, 2}, "not bound to a pod"},
      {"/status/user/extra/authentication.kubernetes.io~1pod-name",
       {"a", "b"},
       "not bound to a pod"},
      {"/status/user/extra/authentication.kubernetes.io~1pod-name",
       {"other-0-0"},
       "another pod, other-0-0"},
      {"/status/user/extra/authentication.kubernetes.io~1pod-uid", {"u-2"}, "another pod"},
      {"/status/user/extra/authentication.kubernetes.io~1pod-uid", nullptr, "another pod"},
  };
  for (const auto& bad : cases) {
    json answer = GoodReview();
    answer[json::json_pointer(bad.at)] = bad.value;
    const absl::Status status = CheckTokenReview(answer, kAudience, kClaim);
    const bool nobodys = std::string_view(bad.reason) == "this cluster did not issue it";
    EXPECT_EQ(status.code(),
              nobodys ? absl::StatusCode::kUnauthenticated : absl::StatusCode::kPermissionDenied)
        << answer;
    EXPECT_THAT(std::string(status.message()), HasSubstr(bad.reason)) << answer;
  }
  for (const json& nonsense : {json(), json(3), json::array(), json("status")}) {
    EXPECT_FALSE(CheckTokenReview(nonsense, kAudience, kClaim).ok());
  }
}

TEST(TokenReviewTest, APodWithoutAUidIsNobody) {
  json answer = GoodReview();
  answer["/status/user/extra/authentication.kubernetes.io~1pod-uid"_json_pointer] = {""};
  EXPECT_FALSE(
      CheckTokenReview(answer, kAudience, {.name_space = "ml", .pod = "digits-0-0", .pod_uid = ""})
          .ok());
}

}  // namespace
}  // namespace grapevine::authority
