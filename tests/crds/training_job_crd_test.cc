#include <algorithm>
#include <fstream>
#include <string>
#include <vector>

#include "api/communication_graph.h"
#include "api/labels.h"
#include "api/pod_template.h"
#include "api/training_job.h"
#include "api/validation.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/control_plane/places.h"
#include "tests/control_plane/shared_control_plane.h"

// What a real API server does with TrainingJobs, apart from refusing bad ones.
namespace grapevine {
namespace {

using cluster::ControlPlane;
using cluster::SharedControlPlane;
using nlohmann::json;
using ::testing::ContainsRegex;
using ::testing::HasSubstr;

class TrainingJobCrdTest : public ::testing::Test {
 protected:
  void SetUp() override {
    const auto name_space = cluster_.NewNamespace();
    ASSERT_TRUE(name_space.ok()) << name_space.status();
    name_space_ = *name_space;
  }

  absl::StatusOr<std::string> Try(std::vector<std::string> arguments,
                                  const std::string& input = "") {
    arguments.insert(arguments.end(), {"--namespace", name_space_});
    return cluster_.Kubectl(arguments, input);
  }
  std::string Kubectl(std::vector<std::string> arguments, const std::string& input = "") {
    const auto result = Try(std::move(arguments), input);
    EXPECT_TRUE(result.ok()) << result.status();
    return result.value_or("");
  }
  std::string Refusal(std::vector<std::string> arguments) {
    const auto result = Try(std::move(arguments));
    EXPECT_FALSE(result.ok()) << *result;
    return std::string(result.status().message());
  }

  void CreateMinimal() {
    Kubectl({"create"}, R"({"apiVersion": "grapevine.dev/v1alpha1", "kind": "TrainingJob",
        "metadata": {"name": "x"},
        "spec": {"training": {"model": "mlp", "dataset": {"name": "digits"}, "epochs": 3}}})");
  }
  json Get() { return json::parse(Kubectl({"get", "tj", "x", "-o", "json"})); }
  static std::vector<std::string> Patch(const json& patch) {
    return {"patch", "tj", "x", "--type=merge", "-p", patch.dump()};
  }
  void SetStatus(const json& status) {
    std::vector<std::string> arguments = Patch({{"status", status}});
    arguments.push_back("--subresource=status");
    Kubectl(arguments);
  }
  void SetConditions(const std::vector<std::string>& holding) {
    json conditions = json::array();
    for (const char* type :
         {api::kFailed, api::kSucceeded, api::kSuspended, api::kDegraded, api::kRunning,
          api::kWaiting, api::kInitialized, api::kCheckpointFailing}) {
      const bool holds = std::find(holding.begin(), holding.end(), type) != holding.end();
      conditions.push_back({{"type", type},
                            {"status", holds ? "True" : "False"},
                            {"reason", "Because"},
                            {"message", ""},
                            {"lastTransitionTime", "2024-05-01T09:30:00Z"}});
    }
    SetStatus({{"conditions", conditions}});
  }

  ControlPlane& cluster_ = SharedControlPlane();
  std::string name_space_;
};

TEST_F(TrainingJobCrdTest, FillsInTheDefaultsOfTheOperator) {
  CreateMinimal();
  api::TrainingJobSpec expected;
  expected.training.epochs = 3;
  const auto job = api::TrainingJobFromJson(Get());
  ASSERT_TRUE(job.ok()) << job.status();
  EXPECT_EQ(job->spec, expected);

  // Not only where the operator reads it: what a user sees is what will be done.
  json written = ToJson(expected);
  written.at("workers").erase("maxReplicas");  // follows replicas while it is left out
  EXPECT_EQ(Get().at("spec"), written);
}

TEST_F(TrainingJobCrdTest, TakesTheExamplesAsTheyAre) {
  Kubectl({"create", "-f", cluster::SourceRoot() + "/examples"});
  Kubectl({"create", "-f", cluster::SourceRoot() + "/examples/pytorch"});
}

TEST_F(TrainingJobCrdTest, TakesAndGivesBackAllThatTheOperatorWrites) {
  api::TrainingJob job;
  job.metadata.name = "x";
  job.metadata.name_space = name_space_;
  job.spec.training.dataset = {.name = api::DatasetName::kSynthetic, .shape = {3, 32, 32}};
  job.spec.training.model = api::Model::kResNet20;
  job.spec.training.learning_rate = 1e-05;
  job.spec.training.learning_rate_schedule = {0.5, {0.25, 0.75}, 1.0 / 3};
  job.spec.training.seed = (int64_t{1} << 53) - 1;
  job.spec.workers = {.replicas = 3, .min_replicas = 2, .max_replicas = 10'000};
  job.spec.workers.remove_first = {"x-1-0"};
  job.spec.workers.pod_template = {
      {"metadata", {{"annotations", {{"a", "b"}}}}},
      {"spec", {{"containers", {{{"name", "c"}, {"securityContext", json::object()}}}}}}};
  job.spec.workers.template_from = "small";
  job.spec.worker_groups = {{"large", 2, job.spec.workers.pod_template, "large"}};
  job.spec.checkpoint.path = "/c";
  job.spec.active_deadline_seconds = 60;
  job.spec.ttl_seconds_after_finished = 0;
  job.spec.managed_by = "kueue.x-k8s.io/multikueue";
  job.status.start_time = "2024-05-01T09:30:00Z";
  job.status.completion_time = "2024-05-01T09:31:00Z";
  job.status.checkpoint_path = "/data/checkpoints";
  job.status.conditions = {
      {api::kSucceeded, "True", "TrainingDone", "it is done", 1, "2024-05-01T09:31:00Z"}};
  job.status.workers = {3, 3, 3, 1, 2, "grapevine.dev/job-name=x"};
  job.status.worker_groups = {{"large", 2, 1}};
  job.status.progress = {int64_t{1} << 50, 4, 100, 1e20, 0};
  job.status.bytes_sent = api::kMostBytesSent;
  job.status.graph = {17, 3, 2, 1e-9};
  job.status.result = api::ResultStatus{.loss = 1e-30,
                                        .accuracy = 0.9919,
                                        .samples = 10'000,
                                        .checkpoint = "/c/uid/final.safetensors",
                                        .pod = "x-0-0",
                                        .metrics = {{"f1", 0.5}, {"top 5, %", 99}}};

  const json written = ToJson(job);
  Kubectl({"create"}, written.dump());
  SetStatus(written.at("status"));
  EXPECT_EQ(Get().at("spec"), written.at("spec"));
  EXPECT_EQ(Get().at("status"), written.at("status"));
}

TEST_F(TrainingJobCrdTest, TheServerAndTheOperatorKeepAllOfStoredJobsAndGraphs) {
  std::ifstream file(cluster::SourceRoot() + "/tests/promises/stored/0.5.0/resources.jsonl");
  int objects = 0;
  for (std::string line; std::getline(file, line); ++objects) {
    json stored = json::parse(line);
    stored["metadata"] = {{"name", stored["metadata"]["name"]}};
    json object = json::parse(Kubectl({"create", "-o", "json"}, stored.dump()));
    object["status"] = stored["status"];
    object = json::parse(Kubectl({"replace", "--subresource=status", "-o", "json"}, object.dump()));
    const json read = stored["kind"] == api::kTrainingJobKind
                          ? ToJson(api::TrainingJobFromJson(object).value())
                          : ToJson(api::CommunicationGraphFromJson(object).value());
    for (const char* part : {"spec", "status"}) {
      if (!stored.contains(part)) continue;
      EXPECT_EQ(object.at(part), stored[part]);
      for (const json& change : json::diff(stored[part], read.at(part))) {
        EXPECT_EQ(change["op"], "add") << change;  // the operator fills in defaults
      }
    }
  }
  EXPECT_EQ(objects, 3);
}

TEST_F(TrainingJobCrdTest, TakesTheStatusOfAJobThatHasJustBegun) {
  CreateMinimal();
  const json written = ToJson(api::TrainingJobStatus{});
  SetStatus(written);
  EXPECT_EQ(Get().at("status"), written);
}

TEST_F(TrainingJobCrdTest, FixesWhatMustNotChangeOnceTheJobHasStarted) {
  CreateMinimal();
  Kubectl(Patch({{"spec", {{"training", {{"epochs", 4}}}, {"checkpoint", {{"path", "/a"}}}}}}));
  SetConditions({api::kSuspended});  // it has had no pods yet
  Kubectl(Patch({{"spec", {{"training", {{"epochs", 5}}}, {"checkpoint", {{"path", "/b"}}}}}}));

  for (const std::vector<std::string>& holding :
       {std::vector<std::string>{api::kInitialized, api::kRunning},
        std::vector<std::string>{api::kInitialized, api::kSuspended}}) {
    SetConditions(holding);
    EXPECT_THAT(Refusal(Patch({{"spec", {{"training", {{"epochs", 6}}}}}})),
                HasSubstr("spec.training cannot change once the job has started"));
    EXPECT_THAT(Refusal(Patch({{"spec", {{"training", {{"maxGradientNorm", "1"}}}}}})),
                HasSubstr("spec.training cannot change once the job has started"));
    for (const json& path : {json("/c"), json()}) {
      EXPECT_THAT(Refusal(Patch({{"spec", {{"checkpoint", {{"path", path}}}}}})),
                  HasSubstr("spec.checkpoint.path cannot change once the job has started"));
    }
    EXPECT_THAT(Refusal(Patch({{"spec", {{"algorithm", "DPSGD"}}}})),
                HasSubstr("spec.algorithm cannot change once the job has started"));
    EXPECT_THAT(Refusal(Patch({{"spec", {{"exchange", {{"encryption", "None"}}}}}})),
                HasSubstr("spec.exchange.encryption cannot change once the job has started"));
  }
  Kubectl(Patch({{"spec",
                  {{"suspend", true},
                   {"exchange", {{"everySteps", 2}}},
                   {"graph", {{"policy", "Ring"}}},
                   {"checkpoint", {{"everySeconds", 7}}},
                   {"workers", {{"replicas", 5}}}}}}));
}

TEST_F(TrainingJobCrdTest, FixesThatAScriptTrainsToo) {
  const json script = {
      {"template", {{"spec", {{"containers", {{{"name", "c"}, {"command", {"python"}}}}}}}}}};
  const json training = {{"model", "mlp"}, {"dataset", {{"name", "digits"}}}};
  CreateMinimal();
  Kubectl(Patch({{"spec", {{"training", nullptr}, {"workers", script}}}}));
  SetConditions({api::kInitialized, api::kRunning});
  EXPECT_THAT(Refusal(Patch({{"spec", {{"training", training}}}})),
              HasSubstr("spec.training cannot change once the job has started"));
  Kubectl(Patch({{"spec", {{"graph", {{"policy", "Ring"}}}}}}));
  SetConditions({});
  Kubectl(Patch({{"spec", {{"training", training}}}}));
  SetConditions({api::kInitialized, api::kRunning});
  EXPECT_THAT(Refusal(Patch({{"spec", {{"training", nullptr}}}})),
              HasSubstr("spec.training cannot change once the job has started"));
}

TEST_F(TrainingJobCrdTest, IsScaledByKubectlWithinItsBounds) {
  CreateMinimal();
  Kubectl(
      Patch({{"spec", {{"workers", {{"replicas", 2}, {"minReplicas", 2}, {"maxReplicas", 4}}}}}}));
  Kubectl({"scale", "tj/x", "--replicas=4"});
  EXPECT_EQ(Get()["spec"]["workers"]["replicas"], 4);
  EXPECT_THAT(Refusal({"scale", "tj/x", "--replicas=5"}),
              HasSubstr("spec.workers.maxReplicas: Invalid value: \"object\": "
                        "must be at least spec.workers.replicas"));
  EXPECT_THAT(Refusal({"scale", "tj/x", "--replicas=1"}),
              HasSubstr("spec.workers.minReplicas: Invalid value: \"object\": "
                        "must be at most spec.workers.replicas"));

  // What an autoscaler reads.
  SetStatus({{"workers", {{"active", 3}, {"selector", "grapevine.dev/job-name=x"}}}});
  const json scale = json::parse(Kubectl({"get", "tj", "x", "--subresource=scale", "-o", "json"}));
  EXPECT_EQ(scale["spec"]["replicas"], 4);
  EXPECT_EQ(scale["status"]["replicas"], 3);
  EXPECT_EQ(scale["status"]["selector"], "grapevine.dev/job-name=x");
}

TEST_F(TrainingJobCrdTest, GroupsChangeWhileTheJobRunsButNotByKubectlScale) {
  CreateMinimal();
  SetConditions({api::kInitialized, api::kRunning});
  Kubectl(Patch(R"({"spec": {"workerGroups": [{"name": "large"}]}})"_json));
  Kubectl({"scale", "tj/x", "--replicas=4"});
  EXPECT_EQ(Get()["spec"]["workers"]["replicas"], 4);
  EXPECT_EQ(Get()["spec"]["workerGroups"],
            R"([{"name": "large", "replicas": 1, "template": {}}])"_json);
  Kubectl({"patch", "tj", "x", "--type=json", "-p",
           R"([{"op": "replace", "path": "/spec/workerGroups/0/replicas", "value": 3}])"});
  EXPECT_EQ(Get()["spec"]["workerGroups"][0]["replicas"], 3);
  Kubectl(Patch({{"spec", {{"workerGroups", nullptr}}}}));
  EXPECT_FALSE(Get()["spec"].contains("workerGroups"));
}

TEST_F(TrainingJobCrdTest, APodTemplateIsReadWithoutTheServersDefaults) {
  json written = json::parse(R"({"metadata": {"labels": {"a": "b"}}, "spec": {
      "serviceAccountName": "trainer", "hostNetwork": true,
      "initContainers": [{"name": "first", "image": "host:5000/first"}],
      "containers": [{"name": "main", "image": "grapevine-worker"},
                     {"name": "logs", "image": "logs:1"}]}})");
  const json object = {{"apiVersion", "v1"},
                       {"kind", "PodTemplate"},
                       {"metadata", {{"name", "small"}}},
                       {"template", written}};
  const json stored = json::parse(Kubectl({"create", "-o", "json"}, object.dump()));
  written["spec"]["containers"][0].erase("image");
  EXPECT_EQ(api::TemplateIn(stored), written);
}

TEST_F(TrainingJobCrdTest, IsListedWithItsStateAndResult) {
  CreateMinimal();
  EXPECT_THAT(Kubectl({"get", "tj"}),
              ContainsRegex("NAME +ALGORITHM +DESIRED +MEMBERS +PROGRESS +ACCURACY +STATE +AGE\n"
                            "x +ADPSGD +1 +[0-9]+s\n"));
  SetStatus({{"workers", {{"members", 3}}},
             {"progress", {{"percent", 45}}},
             {"result", {{"accuracy", "0.9919"}}}});
  const auto line = [&](const std::vector<std::string>& holding) {
    SetConditions(holding);
    return Kubectl({"get", "tj", "x", "--no-headers"});
  };
  EXPECT_THAT(line({api::kInitialized}), ContainsRegex(" 3 +45 +0.9919 +Initialized +"));
  EXPECT_THAT(line({api::kWaiting}), ContainsRegex("0.9919 +Waiting +"));
  EXPECT_THAT(line({api::kInitialized, api::kWaiting}), ContainsRegex("0.9919 +Waiting +"));
  EXPECT_THAT(line({api::kInitialized, api::kRunning}), ContainsRegex("0.9919 +Running +"));
  EXPECT_THAT(line({api::kInitialized, api::kDegraded}), ContainsRegex("0.9919 +Degraded +"));
  EXPECT_THAT(line({api::kInitialized, api::kSuspended}), ContainsRegex("0.9919 +Suspended +"));
  EXPECT_THAT(line({api::kInitialized, api::kSucceeded}), ContainsRegex("0.9919 +Succeeded +"));
  EXPECT_THAT(line({api::kInitialized, api::kFailed}), ContainsRegex("0.9919 +Failed +"));
  EXPECT_THAT(Kubectl({"get", "all"}), HasSubstr("trainingjob.grapevine.dev/x"));
}

TEST_F(TrainingJobCrdTest, IsExplainedByKubectl) {
  const std::string text = Kubectl({"explain", "tj.spec.exchange"});
  EXPECT_THAT(text, HasSubstr("Settings for exchanges."));
  EXPECT_THAT(text, HasSubstr("perStep\t<integer>"));
  EXPECT_THAT(text, HasSubstr("Number of exchanges that a worker on the graph's"));
}

}  // namespace
}  // namespace grapevine
