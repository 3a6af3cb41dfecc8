// The replacement of an unhealthy worker, on a real API server and with imitated workers.

#include <grpcpp/grpcpp.h>

#include "api/identity.h"
#include "api/object_fields.h"
#include "api/yaml.h"
#include "base/tls_link.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "operator/training_job/apply.h"
#include "tests/control_plane/places.h"
#include "tests/control_plane/test_kubelet.h"
#include "tests/eventually.h"
#include "tests/programs/cluster_fixture.h"
#include "tests/programs/streamed_worker.h"
#include "tests/read_file.h"

namespace grapevine::programs {
namespace {

using nlohmann::json;

class UnhealthyWorkerTest : public ClusterTest {
 protected:
  // Starts a job that may have one restart, and lets it replace the worker of job-1-0.
  void ReplaceAWorker() {
    nodes_ = std::make_unique<cluster::TestKubelet>(
        client_.get(), &clock_,
        cluster::TestKubeletOptions{.name_space = name_space_, .nodes = {name_space_}});
    ASSERT_TRUE(nodes_->Start().ok());
    operator_ = StartOperator("operator");
    const auto applied = Kubectl({"apply"}, R"(
apiVersion: grapevine.dev/v1alpha1
kind: TrainingJob
metadata: {name: job}
spec:
  exchange: {encryption: None}
  failurePolicy: {maxRestarts: 1}
  workers:
    replicas: 2
    template: {spec: {containers: [{name: worker, image: w, command: [python]}]}}
)");
    ASSERT_TRUE(applied.ok()) << applied.status();
    ASSERT_NO_FATAL_FAILURE(StartWorker("job-0-0"));
    ASSERT_NO_FATAL_FAILURE(StartWorker("job-1-0"));
    ASSERT_TRUE(Await([&] { return JobStatus().workers.members == 2; }));
    workers_.back()->SpoilUpdates();
    ASSERT_TRUE(Await([&] { return JobStatus().workers.members == 1; }));
    ASSERT_NO_FATAL_FAILURE(StartWorker("job-1-1"));
    ASSERT_TRUE(Await([&] { return JobStatus().workers.members == 2; }));
  }

  void StartWorker(const std::string& name) {
    ASSERT_TRUE(Await([&] { return PodNamed(name)["status"]["phase"] == "Running"; }));
    json pod = PodNamed(name);
    const auto variable = [&](const char* key) {
      return api::Text(api::Entry(pod["spec"]["containers"][0], "env", "name", key), "value");
    };
    ::grpc::ChannelArguments arguments;
    arguments.SetString(GRPC_SSL_TARGET_NAME_OVERRIDE_ARG, api::kTopologyName);
    const CoordinatorPlace place{
        .address = topology_,
        .channel = ::grpc::CreateCustomChannel(
            topology_, TlsClientOfName(variable("GRAPEVINE_TRUSTED")), arguments)};
    workers_.push_back(std::make_unique<StreamedWorker>(
        simulation::ImitatedWorker::Pod{name_space_, "job", name, controller::UidOf(pod), 100'000,
                                        std::stoi(variable("GRAPEVINE_WORLD_SIZE"))},
        [place] { return place; }, [] { return true; }));
  }

  // Gives up once the job has failed.
  testing::AssertionResult Await(const std::function<bool()>& condition) {
    const auto failed = [&] { return api::IsTrue(JobStatus().conditions, api::kFailed); };
    if (Eventually([&] { return condition() || failed(); }, 200s, 100ms) && !failed()) {
      return testing::AssertionSuccess();
    }
    return testing::AssertionFailure() << operator_->Log();
  }

  json PodNamed(const std::string& name) {
    return client_->Get(controller::kPods, name_space_, name).value_or(json::object());
  }
  api::TrainingJobStatus JobStatus() {
    const auto job = client_->Get(training_job::kTrainingJobs, name_space_, "job");
    return api::StatusFromJson(job.value_or(json::object())["status"]);
  }

  std::unique_ptr<cluster::TestKubelet> nodes_;
  std::unique_ptr<OperatorProcess> operator_;
  std::vector<std::unique_ptr<StreamedWorker>> workers_;
};

TEST_F(UnhealthyWorkerTest, ItsPodIsEndedAndStaysForItsLog) {
  ASSERT_NO_FATAL_FAILURE(ReplaceAWorker());
  ASSERT_EQ(PodNamed("job-1-0")["spec"]["activeDeadlineSeconds"], 1);
  // A script exits with 0 on SIGTERM.
  ASSERT_TRUE(nodes_->End({name_space_, "job-1-0"}, {.exit_code = 0}).ok());
  // The operator sees the changes of pods in order.
  ASSERT_TRUE(nodes_->Evict({name_space_, "job-1-1"}).ok());
  ASSERT_TRUE(Await([&] { return JobStatus().workers.members == 1; }));
  EXPECT_EQ(JobStatus().workers.restarts, 1);
  EXPECT_EQ(PodNamed("job-1-0")["status"]["phase"], "Succeeded");
  EXPECT_THAT(operator_->Log(), testing::Not(testing::HasSubstr("CRD")));
}

class OutdatedCrdTest : public UnhealthyWorkerTest {
 protected:
  void TearDown() override { InstallCrd(/*outdated=*/false); }

  // Returns once the server uses it.
  void InstallCrd(bool outdated) {
    json crd = *api::ParseYaml(ReadFile(cluster::SourceRoot() + "/crds/trainingjobs.yaml"));
    if (outdated) {
      json& fields = crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"];
      fields["spec"]["properties"]["failurePolicy"]["properties"].erase("stallSeconds");
      fields["status"]["properties"].erase("unhealthyWorkers");
    }
    const auto applied = plane_.Kubectl({"apply", "--server-side", "-f", "-"}, crd.dump());
    ASSERT_TRUE(applied.ok()) << applied.status();
    json job = Example("digits.yaml");
    job["spec"]["failurePolicy"]["stallSeconds"] = 60;
    const auto is_used = [&] {
      const auto stored =
          Kubectl({"create", "--dry-run=server", "--validate=false", "-o", "json"}, job.dump());
      return stored.ok() && stored->contains("stallSeconds") != outdated;
    };
    ASSERT_TRUE(Eventually(is_used, 200s, 100ms));
  }
};

TEST_F(OutdatedCrdTest, AReplacementCountsOnceAndTheCrdIsReported) {
  ASSERT_NO_FATAL_FAILURE(InstallCrd(/*outdated=*/true));
  ASSERT_NO_FATAL_FAILURE(ReplaceAWorker());
  EXPECT_EQ(JobStatus().workers.restarts, 1);
  EXPECT_THAT(JobStatus().unhealthy_workers, testing::IsEmpty());
  std::string note;
  ASSERT_TRUE(Await([&] {
    note = Kubectl({"get", "events", "--field-selector=reason=CrdOutdated", "-o",
                    "jsonpath={.items[*].message}"})
               .value_or("");
    return !note.empty();
  }));
  EXPECT_THAT(note, testing::HasSubstr("lacks status.unhealthyWorkers; the job continues"));

  ASSERT_NO_FATAL_FAILURE(InstallCrd(/*outdated=*/false));
  ASSERT_TRUE(Await([&] { return !JobStatus().unhealthy_workers.empty(); }));
  EXPECT_EQ(JobStatus().unhealthy_workers.at(0).node, name_space_);
  EXPECT_EQ(JobStatus().workers.restarts, 1);
}

}  // namespace
}  // namespace grapevine::programs
