#include "api/pod_template.h"

#include <string>

#include "api/validation.h"
#include "api/yaml.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace grapevine::api {
namespace {

nlohmann::json PodWith(const std::string& spec) { return {{"spec", ParseYaml(spec).value()}}; }

nlohmann::json Meant(const std::string& spec) { return TemplateIn({{"template", PodWith(spec)}}); }

nlohmann::json Merged(const std::string& base, const std::string& own) {
  return MergeTemplates(PodWith(base), PodWith(own));
}

ParsedTrainingJob ScriptJobWith(const std::string& spec) {
  return ParseTrainingJob({{"apiVersion", "grapevine.dev/v1alpha1"},
                           {"kind", "TrainingJob"},
                           {"metadata", {{"name", "job"}}},
                           {"spec", ParseYaml(spec).value()}});
}

TEST(PodTemplate, KeepsValuesThatDifferFromTheDefaults) {
  const std::string spec =
      R"({dnsPolicy: Default, schedulerName: mine, securityContext: {fsGroup: 1},
      terminationGracePeriodSeconds: 5, containers: [{image: "a:1", imagePullPolicy: Always,
      terminationMessagePolicy: FallbackToLogsOnError, terminationMessagePath: /end}]})";
  EXPECT_EQ(Meant(spec), PodWith(spec));
}

TEST(PodTemplate, DropsThePullPolicyThatFollowsFromTheImage) {
  const auto stays = [](const std::string& image, const std::string& policy) {
    return Meant("{containers: [{image: '" + image + "', imagePullPolicy: " + policy + "}]}")
        .contains("/spec/containers/0/imagePullPolicy"_json_pointer);
  };
  for (const char* image : {"a", "a:latest", "host:5000/a", "a:latest@sha256:0"}) {
    EXPECT_FALSE(stays(image, "Always")) << image;
    EXPECT_TRUE(stays(image, "IfNotPresent")) << image;
  }
  for (const char* image : {"a:1", "host:5000/a:1", "a@sha256:0"}) {
    EXPECT_TRUE(stays(image, "Always")) << image;
    EXPECT_FALSE(stays(image, "IfNotPresent")) << image;
  }
}

TEST(PodTemplate, DropsTheImageThatStandsForTheWorkers) {
  EXPECT_EQ(Meant("{containers: [{name: a, image: grapevine-worker, imagePullPolicy: Always}]}"),
            PodWith("{containers: [{name: a}]}"));
  const std::string tagged = "{containers: [{name: a, image: 'grapevine-worker:1'}]}";
  EXPECT_EQ(Meant(tagged), PodWith(tagged));
}

TEST(PodTemplate, MergesFirstContainersWhateverTheirNamesAndOthersByName) {
  EXPECT_EQ(
      Merged(R"({containers: [{name: main, image: a, resources: {limits: {cpu: 4, gpu: 1}}},
                                    {name: logs, image: b}],
                       initContainers: [{name: i, image: c}]})",
             R"({containers: [{name: worker, resources: {limits: {cpu: 2}}}, {name: new},
                                    {name: logs, args: [x]}],
                       initContainers: [{name: unpack}, {name: i, args: [z]}]})"),
      PodWith(R"({containers: [{name: worker, image: a, resources: {limits: {cpu: 2, gpu: 1}}},
                                     {name: logs, image: b, args: [x]}, {name: new}],
                        initContainers: [{name: i, image: c, args: [z]}, {name: unpack}]})"));
}

TEST(PodTemplate, ReplacesVolumesAndVariablesByNameAndMountsByPath) {
  EXPECT_EQ(Merged(R"({volumes: [{name: a, nfs: {}}, {name: b, nfs: {}}], containers: [{
                       env: [{name: A, valueFrom: {}}, {name: B, value: b}],
                       volumeMounts: [{name: a, mountPath: /a, readOnly: true}]}]})",
                   R"({volumes: [{name: c}, {name: a, emptyDir: {}}], containers: [{
                       env: [{name: A, value: a}],
                       volumeMounts: [{name: a, mountPath: /b}, {name: c, mountPath: /a}]}]})"),
            PodWith(R"({volumes: [{name: a, emptyDir: {}}, {name: b, nfs: {}}, {name: c}],
                containers: [{env: [{name: A, value: a}, {name: B, value: b}],
                volumeMounts: [{name: c, mountPath: /a}, {name: a, mountPath: /b}]}]})"));
}

TEST(PodTemplate, ReplacesOtherLists) {
  EXPECT_EQ(Merged("{tolerations: [{key: a}], containers: [{command: [a, b]}]}",
                   "{tolerations: [], containers: [{command: [c]}]}"),
            PodWith("{tolerations: [], containers: [{command: [c]}]}"));
}

TEST(PodTemplate, AcceptsFieldsOfAnyType) {
  const std::string base = "{containers: [{name: a}], volumes: [{name: v}]}";
  EXPECT_EQ(Merged(base, "{containers: [null], volumes: null}"), PodWith(base));
  EXPECT_EQ(Merged(base, "{containers: []}"), PodWith(base));
  EXPECT_EQ(Merged(base, "{containers: 3, volumes: [4]}"),
            PodWith("{containers: 3, volumes: [{name: v}, 4]}"));
  for (const char* odd : {"3", "[3]", "{containers: {a: 3}}", "{containers: [3]}"}) {
    EXPECT_EQ(Meant(odd), PodWith(odd));
  }
  EXPECT_EQ(TemplateIn(nullptr), nlohmann::json::object());
}

TEST(TemplateFrom, MayBringTheCommandOfAScript) {
  auto [job, violations] = ScriptJobWith(
      "{workers: {templateFrom: {name: a.b}}, workerGroups: [{name: g, templateFrom: {name: c}}]}");
  ASSERT_EQ(Describe(violations), "");
  EXPECT_THAT(TemplateNamesOf(job.spec), ::testing::ElementsAre("a.b", "c"));
  EXPECT_EQ(ParseTrainingJob(ToJson(job)).job.spec, job.spec);
  job.spec.base_templates["c"] = PodWith("{nodeName: here}");
  EXPECT_EQ(GroupsOf(job.spec)[0].pod_template, nlohmann::json::object());
  EXPECT_EQ(GroupsOf(job.spec)[1].pod_template, PodWith("{nodeName: here}"));
}

TEST(TemplateFrom, IsNotWrittenForAJobWithoutIt) {
  EXPECT_FALSE(ToJson(TrainingJobSpec())["workers"].contains("templateFrom"));
}

TEST(TemplateFrom, ErrorsNameTheFieldAndTheCause) {
  const auto error = [](const std::string& value) {
    return Describe(ScriptJobWith("{workers: {templateFrom: " + value + "}}").violations);
  };
  EXPECT_EQ(error("{}"),
            "spec.workers.templateFrom.name must be the name of a PodTemplate, got nothing");
  EXPECT_THAT(error("{name: A}"), ::testing::StartsWith("spec.workers.templateFrom.name must be "));
  EXPECT_THAT(error("small"), ::testing::StartsWith("spec.workers.templateFrom must be a mapping"));
  EXPECT_THAT(error("{name: a, namespace: b}"),
              ::testing::StartsWith("spec.workers.templateFrom.namespace is an unknown field"));
}

}  // namespace
}  // namespace grapevine::api
