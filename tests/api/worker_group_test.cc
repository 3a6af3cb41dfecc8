#include "api/worker_group.h"

#include "api/validation.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace grapevine::api {
namespace {

using nlohmann::json;

// A job with a script, two workers and these groups.
ParsedTrainingJob ParseWithGroups(const std::string& groups) {
  json job = json::parse(R"({
    "apiVersion": "grapevine.dev/v1alpha1", "kind": "TrainingJob", "metadata": {"name": "job"},
    "spec": {"workers": {"replicas": 2,
                         "template": {"spec": {"containers": [{"command": ["a"]}]}}}}})");
  job["spec"]["workerGroups"] = json::parse(groups);
  for (json& group : job["spec"]["workerGroups"]) {
    if (group.is_object()) {
      group.emplace("template", R"({"spec": {"containers": [{"command": ["b"]}]}})"_json);
    }
  }
  return ParseTrainingJob(job);
}

TEST(WorkerGroups, ComeAfterTheWorkersAndAddToThem) {
  auto [job, violations] = ParseWithGroups(R"([{"name": "a"}, {"name": "b", "replicas": 4}])");
  ASSERT_EQ(Describe(violations), "");
  const std::vector<WorkerGroup> groups = GroupsOf(job.spec);
  ASSERT_EQ(groups.size(), 3u);
  EXPECT_EQ(groups[0], (WorkerGroup{"", 2, job.spec.workers.pod_template}));
  EXPECT_EQ(groups[2].name, "b");
  EXPECT_NE(groups[2].pod_template, groups[0].pod_template);
  EXPECT_EQ(PathOfGroup(0), "spec.workers");
  EXPECT_EQ(PathOfGroup(2), "spec.workerGroups[1]");
  EXPECT_EQ(AllReplicas(job.spec), 7);

  job.status.worker_groups = {{"a", 1, 0}, {"b", 4, 3}};
  const ParsedTrainingJob again = ParseTrainingJob(ToJson(job));
  EXPECT_EQ(again.job.spec, job.spec);
  EXPECT_EQ(again.job.status, job.status);
}

TEST(WorkerGroups, AreNotWrittenForAJobWithoutThem) {
  EXPECT_FALSE(ToJson(TrainingJobSpec()).contains("workerGroups"));
  EXPECT_FALSE(ToJson(TrainingJobStatus()).contains("workerGroups"));
}

TEST(WorkerGroups, ErrorsNameTheFieldAndTheCause) {
  const std::string longest(46, 'a');
  EXPECT_EQ(Describe(ParseWithGroups(R"([{"name": ")" + longest + R"("}])").violations), "");
  const struct {
    std::string groups;
    const char* path;
    const char* allowed;
  } cases[] = {
      {"[{}]", "spec.workerGroups[0].name", "lowercase letters"},
      {R"([{"name": "A100"}])", "spec.workerGroups[0].name", "lowercase letters"},
      {R"([{"name": 8}])", "spec.workerGroups[0].name", "lowercase letters"},
      {R"([{"name": "a)" + longest + R"("}])", "spec.workerGroups[0].name", "49 characters"},
      {R"([{"name": "a"}, {"name": "a"}])", "spec.workerGroups[1].name", "unique"},
      {R"([{"name": "a", "replicas": -1}])", "spec.workerGroups[0].replicas", "from 0 to 10000"},
      {R"([{"name": "a", "template": {}}])", "spec.workerGroups[0].template", "command"},
      {R"([{"name": "a", "maxReplicas": 2}])", "spec.workerGroups[0].maxReplicas", ""},
      {"3", "spec.workerGroups", "list"},
  };
  for (const auto& each : cases) {
    const std::vector<Violation> violations = ParseWithGroups(each.groups).violations;
    ASSERT_EQ(violations.size(), 1u) << each.groups << Describe(violations);
    EXPECT_EQ(violations[0].path, each.path);
    EXPECT_THAT(violations[0].allowed, ::testing::HasSubstr(each.allowed));
  }
}

}  // namespace
}  // namespace grapevine::api
