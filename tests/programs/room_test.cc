// Jobs that compete for room, on a real API server with a real scheduler.

#include <cstdio>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/programs/cluster_fixture.h"

namespace grapevine::programs {
namespace {

using nlohmann::json;

class RoomTest : public ClusterTest {
 protected:
  void SetUp() override {
    ClusterTest::SetUp();
    ASSERT_EQ(plane_.StartScheduler(), absl::OkStatus());
    operator_ = StartOperator("operator");
  }
  void TearDown() override { Must({"delete", "node", name_space_}); }

  // The job's pods are made from a PodTemplate.
  void Submit(const std::string& name, const json& gates = json::array()) {
    json job = Example("digits.yaml");
    job["spec"]["workers"]["template"]["spec"]["schedulingGates"] = gates;
    const json pod_template = {{"apiVersion", "v1"},
                               {"kind", "PodTemplate"},
                               {"metadata", {{"name", "small"}}},
                               {"template", job["spec"]["workers"]["template"]}};
    job["metadata"]["name"] = name;
    job["spec"]["training"]["epochs"] = 200;
    job["spec"]["workers"] = {
        {"replicas", 2}, {"minReplicas", 2}, {"templateFrom", {{"name", "small"}}}};
    Must({"apply"}, pod_template.dump());
    Must({"apply"}, job.dump());
  }
  void Must(const std::vector<std::string>& arguments, const std::string& input = "") {
    const auto output = Kubectl(arguments, input);
    ASSERT_TRUE(output.ok()) << output.status();
  }
  // A scheduler might give both places to one job, so the test takes the first steps for it.
  void Bind(const std::string& pod) {
    ASSERT_EQ(WaitFor("pod/" + pod, "create"), absl::OkStatus());
    const auto bound = client_->Create({"", "v1", "pods/" + pod + "/binding"},
                                       {{"apiVersion", "v1"},
                                        {"kind", "Binding"},
                                        {"metadata", {{"name", pod}, {"namespace", name_space_}}},
                                        {"target", {{"name", name_space_}}}});
    ASSERT_TRUE(bound.ok()) << bound.status();
  }
  void Admit(const std::string& pod) {
    const json patch = {{"spec", {{"schedulingGates", nullptr}}}};
    const absl::Status status = client_->Patch(controller::kPods, name_space_, pod, patch).status();
    EXPECT_TRUE(status.ok() || absl::IsNotFound(status)) << status;
  }
  // Does what Kueue does with plain pods: it admits one at a time while the quota has room. A pod
  // counts until it has ended or is being deleted.
  void AdmitOneWithin(int quota) {
    const auto pods = client_->List(controller::kPods, name_space_, {});
    ASSERT_TRUE(pods.ok()) << pods.status();
    std::string next;
    for (const json& pod : pods->at("items")) {
      if (pod["metadata"].contains("deletionTimestamp") || pod["status"]["phase"] == "Succeeded") {
        continue;
      }
      if (pod["spec"].contains("schedulingGates")) {
        next = pod["metadata"]["name"];
      } else {
        --quota;
      }
    }
    if (quota > 0 && !next.empty()) Admit(next);
  }
  // How long it takes.
  Duration Await(const std::string& job, const std::string& what) {
    const Time begun = clock_.Now();
    EXPECT_EQ(WaitFor("tj/" + job, what), absl::OkStatus()) << operator_->Log();
    const Duration took = clock_.Now() - begun;
    std::printf("%5.1f s  %s: %s\n", ToSeconds(took), job.c_str(), what.c_str());
    return took;
  }

  void ExpectOneAfterTheOther() {
    for (const char* job : {"first", "second"}) {
      EXPECT_LT(Await(job, "jsonpath={.status.exchange.encoding}"), 60s) << "to the first exchange";
      Await(job, "condition=Succeeded");
    }
    EXPECT_THAT(Kubectl({"events", "--for=tj/second"}).value_or(""),
                ::testing::HasSubstr("releases its pods until job first trains"));
  }

  std::unique_ptr<OperatorProcess> operator_;
};

TEST_F(RoomTest, TwoJobsThatEachHoldHalfOfItTrainOneAfterTheOther) {
  AddMachine(name_space_, 2);
  Must({"cordon", name_space_});
  Submit("first");
  Submit("second");
  Bind("first-0-0");
  Bind("second-0-0");
  Must({"uncordon", name_space_});
  ExpectOneAfterTheOther();
}

TEST_F(RoomTest, TwoJobsThatEachHoldHalfOfAQueuesQuotaTrainOneAfterTheOther) {
  AddMachine(name_space_, 8);
  for (const std::string job : {"first", "second"}) {
    Submit(job, {{{"name", "kueue.x-k8s.io/admission"}}});
    ASSERT_EQ(WaitFor("pod/" + job + "-0-0", "create"), absl::OkStatus());
    Admit(job + "-0-0");
  }
  const std::jthread queue([this](const std::stop_token& stop) {
    while (!stop.stop_requested()) {
      AdmitOneWithin(2);
      std::this_thread::sleep_for(200ms);
    }
  });
  ExpectOneAfterTheOther();
}

}  // namespace
}  // namespace grapevine::programs
