#include "operator/web/merge_patch.h"

#include <random>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace grapevine::web {
namespace {

using nlohmann::json;

TEST(MergePatch, HasOnlyWhatChanged) {
  const json from = json::parse(R"({"same": 1, "gone": 2, "members": {"1": {"a": 1, "b": 2}}})");
  const json to = json::parse(R"({"same": 1, "new": [1], "members": {"1": {"a": 1, "b": 3}}})");
  EXPECT_EQ(MergePatch(from, to),
            json::parse(R"({"gone": null, "new": [1], "members": {"1": {"b": 3}}})"));
  EXPECT_EQ(MergePatch(to, to), json::object());
}

json RandomObject(std::mt19937& random, int depth) {
  json object = json::object();
  for (const char* name : {"a", "b", "c", "d"}) {
    switch (random() % (depth > 0 ? 4 : 3)) {
      case 0:
        break;
      case 1:
        object[name] = random() % 3;
        break;
      case 2:
        object[name] = json::array({random() % 2});
        break;
      default:
        object[name] = RandomObject(random, depth - 1);
    }
  }
  return object;
}

TEST(MergePatch, MakesTheOneOfTheOther) {
  std::mt19937 random(1);
  for (int i = 0; i < 2000; ++i) {
    json from = RandomObject(random, 3);
    const json to = RandomObject(random, 3);
    const json patch = MergePatch(from, to);
    from.merge_patch(patch);
    ASSERT_EQ(from, to) << patch;
  }
}

}  // namespace
}  // namespace grapevine::web
