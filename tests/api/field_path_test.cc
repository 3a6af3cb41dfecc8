#include "api/field_path.h"

#include <string>
#include <utility>

#include "gtest/gtest.h"

namespace grapevine::api {
namespace {

using nlohmann::json;

// tests/cli/files/override_cases.json has more paths.
TEST(FieldPathTest, AddsWhatIsMissing) {
  json spec;
  for (const char* path : {"a[0].b\\.c", "a.1.0", "labels.0"}) {
    const absl::StatusOr<json*> field = FieldAt(spec, path);
    ASSERT_TRUE(field.ok()) << field.status();
    **field = 1;
  }
  EXPECT_EQ(spec, json::parse(R"({"a": [{"b.c": 1}, [1]], "labels": {"0": 1}})"));
}

TEST(FieldPathTest, NamesTheFieldThatDoesNotFit) {
  for (const auto& [path, message] :
       {std::pair{"a.2", "the index in spec.a must be at most 1, got 2"},
        std::pair{"a[x]", "the index in spec.a must be like [0], got [x]"},
        std::pair{"a.0[0]", "spec.a[0] must be a list, got {}"},
        std::pair{"a.b", "spec.a must be a mapping, got [{}]"}}) {
    json spec = json::parse(R"({"a": [{}]})");
    EXPECT_EQ(std::string(FieldAt(spec, path).status().message()), message);
  }
}

}  // namespace
}  // namespace grapevine::api
