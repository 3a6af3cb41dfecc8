#include "cli/nodes/head_authority.h"

#include "cli/nodes/join_credentials.h"
#include "gtest/gtest.h"

namespace grapevine::nodes {
namespace {

TEST(HeadAuthority, AResumedHeadKeepsItsCertificateAndToken) {
  const HeadAuthority first = LoadOrCreateAuthority(nullptr, "").value();
  EXPECT_TRUE(IsTokenOf(first.token, first.certificate));
  const HeadAuthority resumed = LoadOrCreateAuthority(first.secret, first.token).value();
  EXPECT_EQ(resumed.certificate, first.certificate);
  EXPECT_EQ(resumed.token, first.token);
}

TEST(HeadAuthority, ReplacesTheTokenOfAnotherAuthority) {
  const HeadAuthority head = LoadOrCreateAuthority(nullptr, MakeToken("another")).value();
  EXPECT_TRUE(IsTokenOf(head.token, head.certificate));
}

TEST(HeadAuthority, RejectsADamagedSecret) {
  nlohmann::json secret = LoadOrCreateAuthority(nullptr, "").value().secret;
  for (nlohmann::json& value : secret["data"]) value = "AAAA";
  EXPECT_TRUE(absl::IsInvalidArgument(LoadOrCreateAuthority(secret, "").status()));
}

}  // namespace
}  // namespace grapevine::nodes
