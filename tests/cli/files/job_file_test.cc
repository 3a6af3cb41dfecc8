#include "cli/files/job_file.h"

#include <filesystem>
#include <fstream>

#include "api/labels.h"
#include "api/validation.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/temporary_folder.h"

namespace grapevine::files {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

constexpr char kWorker[] = "/opt/grapevine-worker";
constexpr char kJob[] = R"(
apiVersion: grapevine.dev/v1alpha1
kind: TrainingJob
metadata: {name: small}
spec:
  training: {model: mlp, dataset: {name: digits}, epochs: 2}
  workers: {replicas: 4, minReplicas: 3, maxReplicas: 6}
)";

class JobFileTest : public ::testing::Test {
 protected:
  absl::StatusOr<JobFile> Load(const std::string& text, JobFileOptions options = {}) {
    std::ofstream(path_) << text;
    options.file = path_;
    return LoadJobFile(options, kWorker);
  }

  const TemporaryFolder temporary_;
  const std::string path_ = temporary_.path() + "/job_file.yaml";
};

TEST_F(JobFileTest, FillsInWhatARunNeeds) {
  const auto file = Load(kJob);
  ASSERT_TRUE(file.ok()) << file.status();
  EXPECT_EQ(file->job.metadata.name, "small");
  EXPECT_EQ(file->object["metadata"]["namespace"], "default");
  EXPECT_EQ(file->job.spec.checkpoint.path, std::filesystem::absolute("checkpoints"));
}

TEST_F(JobFileTest, ANamespaceOfNothingIsTheDefaultOne) {
  std::string text = kJob;
  text.replace(text.find("name: small"), 11, "name: small, namespace: ");
  const auto file = Load(text);
  ASSERT_TRUE(file.ok()) << file.status();
  EXPECT_EQ(file->object["metadata"]["namespace"], "default");
}

TEST_F(JobFileTest, OnlyAnEmptyPathSwitchesCheckpointsOff) {
  const auto path = [this](const std::string& value) {
    return Load(kJob + ("  checkpoint: {path: " + value + "}\n"))->job.spec.checkpoint.path;
  };
  EXPECT_EQ(path(""), std::filesystem::absolute("checkpoints"));
  EXPECT_EQ(path("''"), "");
}

TEST_F(JobFileTest, LeavesOutWhatWouldEndTheJobBeforeTheRun) {
  std::string text = kJob;
  text.replace(text.find("name: small"), 11, "name: small, ownerReferences: [{uid: stranger}]");
  const auto file = Load(text, {.set = {"ttlSecondsAfterFinished=0"}});
  ASSERT_TRUE(file.ok()) << file.status();
  EXPECT_FALSE(file->object["metadata"].contains("ownerReferences"));
  EXPECT_FALSE(file->object["spec"].contains("ttlSecondsAfterFinished"));
  EXPECT_FALSE(file->job.spec.ttl_seconds_after_finished);
}

TEST_F(JobFileTest, LeavesOutVolumesWhichNobodyProvides) {
  std::string text = kJob;
  text.replace(text.find("maxReplicas: 6"), 14,
               "template: {spec: {containers: [{name: worker}],"
               " volumes: [{name: data, persistentVolumeClaim: {claimName: mnist}}]}}");
  const auto file = Load(text);
  ASSERT_TRUE(file.ok()) << file.status();
  for (const nlohmann::json& pod : {file->object.at("/spec/workers/template/spec"_json_pointer),
                                    file->job.spec.workers.pod_template.at("spec")}) {
    EXPECT_TRUE(pod.contains("containers"));
    EXPECT_FALSE(pod.contains("volumes"));
  }
}

TEST_F(JobFileTest, IgnoresTemplateFromAndSaysSo) {
  const auto file = Load(kJob, {.set = {"workers.templateFrom.name=small"}});
  ASSERT_TRUE(file.ok()) << file.status();
  EXPECT_EQ(file->job.spec.workers.template_from, "");
  EXPECT_EQ(file->warnings.back(), "templateFrom is ignored: only a cluster has PodTemplate small");
}

TEST_F(JobFileTest, AdaptsTheTemplatesOfWorkerGroupsToo) {
  const std::string groups =
      "  workerGroups: [{name: a, template: {spec: {volumes: [{name: v}]}}}]\n";
  const auto pod_of_group = [](const absl::StatusOr<JobFile>& file) {
    EXPECT_TRUE(file.ok()) << file.status();
    return file.ok() ? file->job.spec.worker_groups.at(0).pod_template["spec"].dump() : "";
  };
  EXPECT_EQ(pod_of_group(Load(kJob + groups)),
            R"({"containers":[{"command":["/opt/grapevine-worker"],"name":"worker"}]})");
  EXPECT_EQ(pod_of_group(Load(kJob + groups, {.command = {"a.sh"}, .set = {"training=null"}})),
            R"({"containers":[{"command":["a.sh"],"name":"worker"}]})");
}

TEST_F(JobFileTest, TakesTheOneJobAmongOtherObjects) {
  const std::string claim = "---\nkind: PersistentVolumeClaim\nmetadata: {name: other}\n";
  for (const std::string& text :
       {claim + "---" + kJob, "---" + std::string(kJob) + claim,
        "---\n# Source: nothing.yaml\n---" + std::string(kJob) + "---\n"}) {
    const auto file = Load(text);
    ASSERT_TRUE(file.ok()) << file.status();
    EXPECT_EQ(file->job.metadata.name, "small");
  }
  const auto message = [this](const std::string& text) {
    return std::string(Load(text).status().message());
  };
  EXPECT_THAT(message(claim + claim), HasSubstr("must contain a TrainingJob, got \"PersistentVol"));
  EXPECT_THAT(message(std::string(kJob) + "---" + kJob),
              HasSubstr("only one TrainingJob, got \"small\", \"small\""));
  EXPECT_THAT(message(claim), HasSubstr("kind must be TrainingJob, got \"PersistentVolumeClaim\""));
}

TEST_F(JobFileTest, LeavesOutWhatAServerAdded) {
  const std::string job = R"(
  apiVersion: grapevine.dev/v1alpha1
  kind: TrainingJob
  metadata:
    name: exported
    annotations: {grapevine.dev/stop-requested: "true", owner: a}
    creationTimestamp: "2026-11-02T09:14:55Z"
    finalizers: [grapevine.dev/cleanup]
    generation: 3
    labels: {team: a}
    managedFields: [{manager: kubectl}]
    resourceVersion: "48211"
    uid: 3f1c2d6e
  spec: {training: {model: mlp, dataset: {name: digits}}}
  status: {conditions: [{type: Succeeded, status: "True"}]}
)";
  for (const std::string& text : {job, "kind: List\nitems:\n-" + job.substr(2)}) {
    const auto file = Load(text);
    ASSERT_TRUE(file.ok()) << file.status();
    EXPECT_FALSE(file->object.contains("status"));
    EXPECT_TRUE(file->job.status.conditions.empty());
    EXPECT_EQ(file->object["metadata"],
              nlohmann::json::parse(
                  R"({"name":"exported","namespace":"default","labels":{"team":"a"},
                      "annotations":{"owner":"a"}})"));
  }
}

TEST_F(JobFileTest, WithoutAMaximumAnyNumberOfWorkersWillDo) {
  std::string text = kJob;
  text.erase(text.find(", maxReplicas: 6"), std::string_view(", maxReplicas: 6").size());
  EXPECT_EQ(Load(text)->job.spec.workers.max_replicas, api::kMaxReplicas);
  EXPECT_EQ(Load(text, {.workers = 9})->job.spec.workers.max_replicas, api::kMaxReplicas);
  EXPECT_EQ(Load(text, {.set = {"workers.maxReplicas=5"}})->job.spec.workers.max_replicas, 5);
}

TEST_F(JobFileTest, SaysWhichNumbersAClusterTakesInQuotesOnly) {
  const auto warnings = [this](const std::string& training, JobFileOptions options = {}) {
    std::string text = kJob;
    const auto file = Load(text.replace(text.find("epochs: 2"), 9, training), std::move(options));
    EXPECT_TRUE(file.ok()) << file.status();
    return file->warnings;
  };
  EXPECT_THAT(
      warnings("learningRate: 0.02, learningRateSchedule: {milestones: [0.5, 1]}"),
      ElementsAre(
          "spec.training.learningRate: a cluster only accepts this number in quotes: \"0.02\"",
          HasSubstr("learningRateSchedule.milestones[0]: ")));
  EXPECT_THAT(warnings("learningRate: \"0.02\", momentum: 0.0, weightDecay: 1",
                       {.set = {"training.learningRate=0.1"}}),
              IsEmpty());
}

TEST_F(JobFileTest, RunsTheWorkerWhereTheTemplateNamesNoCommand) {
  const auto command = [this](const std::string& pod_template) {
    const auto file = Load(kJob, {.set = {"workers.template=" + pod_template}});
    EXPECT_TRUE(file.ok()) << file.status();
    return file->object["spec"]["workers"]["template"]["spec"]["containers"][0]["command"];
  };
  const auto worker = nlohmann::json::array({kWorker});
  EXPECT_EQ(Load(kJob)->object.at("/spec/workers/template/spec/containers/0/command"_json_pointer),
            worker);
  for (const char* open :
       {"", "{}", "{spec: }", "{spec: {containers: }}", "{spec: {containers: []}}",
        "{spec: {containers: [null]}}", "{spec: {containers: [{name: w}]}}",
        "{spec: {containers: [{name: w, command: }]}}",
        "{spec: {containers: [{name: w, command: []}]}}"}) {
    EXPECT_EQ(command(open), worker) << open;
  }
  EXPECT_EQ(command("{spec: {containers: [{command: [mine]}]}}"), nlohmann::json::array({"mine"}));
}

TEST_F(JobFileTest, MarksAScriptWhoseUserHasNotSetTheCheckpointPath) {
  const auto marked = [this](const std::string& spec, const std::vector<std::string>& set) {
    const auto file =
        Load("apiVersion: grapevine.dev/v1alpha1\nkind: TrainingJob\nmetadata: {name: a}\n" + spec,
             {.command = {"python"}, .set = set});
    return api::MetadataOf(file.value().object)
        .annotations.contains(api::kDefaultCheckpointPathAnnotation);
  };
  EXPECT_TRUE(marked("", {}));
  EXPECT_TRUE(marked("spec: {checkpoint: {path: }}", {"checkpoint.keep=2"}));
  EXPECT_FALSE(marked("spec: {checkpoint: {path: checkpoints}}", {}));
  EXPECT_FALSE(marked("", {"checkpoint.path=checkpoints"}));
}

TEST_F(JobFileTest, AScriptNeedsNoFile) {
  const auto file = LoadJobFile(
      {.command = {"python", "-u", "examples/Train_Me.py", "--set", "x"}, .workers = 3}, kWorker);
  ASSERT_TRUE(file.ok()) << file.status();
  EXPECT_EQ(file->job.metadata.name, "train-me");
  EXPECT_TRUE(file->job.spec.scripted);
  EXPECT_EQ(file->job.spec.workers.replicas, 3);
  EXPECT_EQ(file->job.spec.checkpoint.path, std::filesystem::absolute("checkpoints"));
  EXPECT_EQ(file->object.at("/spec/workers/template/spec/containers/0/command"_json_pointer),
            nlohmann::json({"python", "-u", "examples/Train_Me.py", "--set", "x"}));
  EXPECT_THAT(std::string(LoadJobFile({}, kWorker).status().message()),
              HasSubstr("grapevine run -- python train.py"));
}

TEST_F(JobFileTest, AScriptsCommandReplacesTheTemplates) {
  const std::string text = R"(
apiVersion: grapevine.dev/v1alpha1
kind: TrainingJob
metadata: {name: small}
spec:
  workers: {template: {spec: {containers: [{command: [a], args: [b], env: [{name: C, value: d}]}]}}}
)";
  EXPECT_TRUE(Load(text)->job.spec.scripted);
  const auto file = Load(text, {.command = {"x", "y"}});
  ASSERT_TRUE(file.ok()) << file.status();
  const auto& container = file->object.at("/spec/workers/template/spec/containers/0"_json_pointer);
  EXPECT_EQ(container["command"], nlohmann::json({"x", "y"}));
  EXPECT_FALSE(container.contains("args"));
  EXPECT_EQ(container["env"][0]["name"], "C");
}

TEST_F(JobFileTest, RefusesAScriptBesideABuiltInModel) {
  const auto message = [this](JobFileOptions options) {
    options.command = {"python"};
    return std::string(Load(kJob, std::move(options)).status().message());
  };
  EXPECT_THAT(message({}), HasSubstr("remove one of them"));
  EXPECT_THAT(message({.dataset_path = "/d"}), HasSubstr("--dataset-path"));
}

// tests/python/submit_overrides_test.py runs the same cases through `grapevine submit`.
TEST_F(JobFileTest, AgreesWithSubmitOnOverridesAndNames) {
  using nlohmann::json;
  const json cases = json::parse(std::ifstream(OVERRIDE_CASES));
  for (const json& each : cases["names"]) {
    const auto file =
        LoadJobFile({.command = each["command"].get<std::vector<std::string>>()}, kWorker);
    ASSERT_TRUE(file.ok()) << each << file.status();
    EXPECT_EQ(each["name"], file->job.metadata.name) << each;
  }
  for (const json& each : cases["overrides"]) {
    SCOPED_TRACE(each.dump());
    JobFileOptions options{.set = each.value("set", std::vector<std::string>())};
    if (each.contains("workers")) options.workers = each["workers"].get<int>();
    const auto file = Load(cases["job"].dump(), options);
    EXPECT_EQ(file.ok(), each.contains("expected")) << file.status();
    EXPECT_THAT(std::string(file.status().message()), HasSubstr(each.value("error", "")));
    if (!file.ok() || !each.contains("expected")) continue;
    for (const auto& [path, value] : each["expected"].items()) {
      EXPECT_EQ(file->object["spec"].value(json::json_pointer(path), json()), value) << path;
    }
  }
}

TEST_F(JobFileTest, ALabelMayBeANumber) {
  const auto file = LoadJobFile(
      {.command = {"python", "train.py"}, .set = {"workers.template.metadata.labels.try=2"}},
      kWorker);
  EXPECT_TRUE(file.ok()) << file.status();
}

TEST_F(JobFileTest, WorkersDoNotHideABoundThatIsNone) {
  for (const char* bound : {"minReplicas: 3", "maxReplicas: 6"}) {
    for (const char* wrong : {"-5", "0", "10001", "4294967300", "9223372036854775807"}) {
      std::string text = kJob;
      const std::string name(bound, std::string_view(bound).find(' '));
      text.replace(text.find(bound), std::string_view(bound).size(), name + " " + wrong);
      const absl::Status status = Load(text, {.workers = 4}).status();
      EXPECT_THAT(std::string(status.message()),
                  HasSubstr(name.substr(0, name.size() - 1) +
                            " must be an integer from 1 to 10000, got " + wrong));
    }
  }
}

TEST_F(JobFileTest, SaysAllThatIsWrongAtOnce) {
  const auto file = Load(kJob, {.set = {"training.epochs=-1", "training.speed=fast"}});
  ASSERT_EQ(file.status().code(), absl::StatusCode::kInvalidArgument);
  const std::string message(file.status().message());
  EXPECT_THAT(message, HasSubstr("spec.training.epochs"));
  EXPECT_THAT(message, HasSubstr("spec.training.speed"));
}

TEST_F(JobFileTest, RefusesAJobThatSomebodyElseWouldHaveToStart) {
  const auto file = Load(kJob, {.set = {"suspend=true", "managedBy=another"}});
  ASSERT_EQ(file.status().code(), absl::StatusCode::kInvalidArgument);
  const std::string message(file.status().message());
  EXPECT_THAT(message, HasSubstr("spec.suspend must be false, got true"));
  EXPECT_THAT(message, HasSubstr("spec.managedBy must be unset, got \"another\""));
}

TEST_F(JobFileTest, SaysHowAScriptIsRun) {
  const absl::Status status = LoadJobFile({.file = "train.py"}, kWorker).status();
  EXPECT_THAT(std::string(status.message()),
              HasSubstr("to run it: grapevine run -- python train.py"));
}

TEST_F(JobFileTest, SaysWhyAFileCannotBeRead) {
  const auto message = [](const std::string& path) {
    const absl::Status status = LoadJobFile({.file = path}, kWorker).status();
    EXPECT_TRUE(absl::IsInvalidArgument(status)) << status;
    return std::string(status.message());
  };
  EXPECT_THAT(message(std::string(5000, 'x')), HasSubstr("File name too long"));
  EXPECT_THAT(message("/dev/zero"), HasSubstr("more than 1048576 bytes"));
  std::filesystem::create_symlink(path_, path_);
  EXPECT_THAT(message(path_), HasSubstr("symbolic links"));
}

TEST_F(JobFileTest, RefusesTextThatIsNotUtf8WhereverItComesFrom) {
  const auto message = [this](JobFileOptions options) {
    const absl::Status status = Load(kJob, std::move(options)).status();
    EXPECT_TRUE(absl::IsInvalidArgument(status)) << status;
    return std::string(status.message());
  };
  EXPECT_THAT(message({.dataset_path = "/d\xff"}),
              HasSubstr("spec.training.dataset.path must be UTF-8"));
  EXPECT_THAT(message({.set = {"checkpoint.path=/c\xff"}}), HasSubstr("checkpoint.path=/c"));
  EXPECT_THAT(message({.set = {"workers.template.a\xff=1"}}),
              HasSubstr("spec.workers.template must be a mapping with UTF-8 keys"));
  std::ofstream(path_) << kJob;
  EXPECT_THAT(std::string(LoadJobFile({.file = path_}, "/w\xff").status().message()),
              HasSubstr("spec.workers.template.spec.containers[0].command[0] must be UTF-8"));
}

TEST_F(JobFileTest, NamesAFileThatIsMissingOrNoYaml) {
  EXPECT_EQ(LoadJobFile({.file = "/nonexistent.yaml"}, kWorker).status().code(),
            absl::StatusCode::kNotFound);
  EXPECT_EQ(LoadJobFile({.file = testing::TempDir()}, kWorker).status().code(),
            absl::StatusCode::kInvalidArgument);
  EXPECT_EQ(Load("a: [b").status().code(), absl::StatusCode::kInvalidArgument);
  EXPECT_EQ(Load("just text").status().code(), absl::StatusCode::kInvalidArgument);
  EXPECT_EQ(Load("").status().code(), absl::StatusCode::kInvalidArgument);
}

}  // namespace
}  // namespace grapevine::files
