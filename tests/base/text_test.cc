#include "base/text.h"

#include "gtest/gtest.h"

namespace grapevine {
namespace {

TEST(Text, ABeginningEndsBetweenCharacters) {
  EXPECT_EQ(Beginning("ab", 2), "ab");
  EXPECT_EQ(Beginning("abc", 2), "ab");
  EXPECT_EQ(Beginning("a\u00e9b", 2), "a");  // the second character has two bytes
  EXPECT_EQ(Beginning("a\u00e9b", 3), "a\u00e9");
  EXPECT_EQ(Beginning("\u00e9", 1), "");
  EXPECT_EQ(Beginning("abc", 0), "");
}

TEST(Text, HashesHaveThePublishedValuesOfFnv1a) {
  EXPECT_EQ(Fnv1a(""), 0xcbf29ce484222325);
  EXPECT_EQ(Fnv1a("foobar"), 0x85944171f73967e8);
  EXPECT_EQ(Fnv1a("bar", Fnv1a("foo")), Fnv1a("foobar"));
}

TEST(Text, OneIsNotCountedAsMany) {
  EXPECT_EQ(Counted(0, "pod"), "0 pods");
  EXPECT_EQ(Counted(1, "pod"), "1 pod");
  EXPECT_EQ(Counted(2, "pod"), "2 pods");
}

}  // namespace
}  // namespace grapevine
