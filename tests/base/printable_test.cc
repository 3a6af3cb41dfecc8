#include "base/printable.h"

#include <random>
#include <string>

#include "gtest/gtest.h"
#include "nlohmann/json.hpp"

namespace grapevine {
namespace {

TEST(Printable, KeepsOrdinaryText) {
  for (const char* text : {"", "a \\n 'b' ~", "Größe\u00a0損失 שלום \U0001F347 \U0010FFFF"}) {
    EXPECT_EQ(Printable(text), text);
  }
}

TEST(Printable, EscapesWhatControlsATerminal) {
  EXPECT_EQ(Printable(std::string("a\r\nb\0\x7f", 6)), "a\\x0d\\nb\\x00\\x7f");
  EXPECT_EQ(Printable("\x1b]0;title\a"), "\\x1b]0;title\\x07");
  EXPECT_EQ(Printable("\xc2\x9bJ \x9bJ"), "\\u009bJ \\x9bJ");
  EXPECT_EQ(Printable("\xe2\x80\xaetxt\xe2\x80\xac"), "\\u202etxt\\u202c");
}

TEST(Printable, EscapesEachInvalidByte) {
  EXPECT_EQ(Printable("\xc0\x8a"), "\\xc0\\x8a") << "a line break in too many bytes";
  EXPECT_EQ(Printable("\xed\xa0\x80"), "\\xed\\xa0\\x80") << "a surrogate";
  EXPECT_EQ(Printable("\xf4\x90\x80\x80"), "\\xf4\\x90\\x80\\x80") << "above U+10FFFF";
  EXPECT_EQ(Printable("\xe2\x82ü\xe2"), "\\xe2\\x82ü\\xe2");
}

// The JSON library is the second opinion: it throws for invalid UTF-8, and decodes the rest.
TEST(Printable, AnyBytesBecomeValidTextWithoutControls) {
  constexpr std::string_view kLikely =
      "\n\x1b\x7f\x80\x81\x8e\x8f\x9b\x9c\xa6\xa8\xa9\xae\xc2\xd8\xe2";
  constexpr const char* kControls[] = {
      "\\b",     "\\f",     "\\n",     "\\r",     "\\t",     "\\u000",  "\\u001",  "\\u007f",
      "\\u008",  "\\u009",  "\\u061c", "\\u200e", "\\u200f", "\\u2028", "\\u2029", "\\u202a",
      "\\u202b", "\\u202c", "\\u202d", "\\u202e", "\\u2066", "\\u2067", "\\u2068", "\\u2069"};
  std::mt19937 rng(1);
  for (int i = 0; i < 20'000; ++i) {
    std::string text(rng() % 40, ' ');
    for (char& c : text) {
      c = rng() % 4 == 0 ? static_cast<char>(rng()) : kLikely[rng() % kLikely.size()];
    }
    std::string line = Printable(text);
    ASSERT_EQ(Printable(line), line);
    std::erase(line, '\\');
    const std::string escaped = nlohmann::json(line).dump(-1, ' ', /*ensure_ascii=*/true);
    for (const char* control : kControls) {
      ASSERT_EQ(escaped.find(control), std::string::npos) << escaped;
    }
  }
}

}  // namespace
}  // namespace grapevine
