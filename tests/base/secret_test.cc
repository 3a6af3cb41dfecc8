#include "base/secret.h"

#include "gtest/gtest.h"

namespace grapevine {
namespace {

TEST(Secret, RandomTextsDiffer) {
  const std::string text = RandomText(16);
  EXPECT_EQ(text.size(), 16);
  EXPECT_EQ(text.find_first_not_of(kSecretLetters), std::string::npos);
  EXPECT_NE(text, RandomText(16));
}

// The SHA-256 of "abc" begins with ba 78 16 bf.
TEST(Secret, AHashHasTheLowBitsOfSha256) { EXPECT_EQ(HashText("abc", 4), "trpz"); }

TEST(Secret, ABeginningIsNotTheSame) {
  EXPECT_TRUE(IsSameSecret("abc", "abc"));
  EXPECT_FALSE(IsSameSecret("abc", "abd"));
  EXPECT_FALSE(IsSameSecret("", "abc"));
  EXPECT_FALSE(IsSameSecret("abc", "ab"));
}

}  // namespace
}  // namespace grapevine
