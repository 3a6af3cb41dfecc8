#pragma once

#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "api/labels.h"
#include "api/yaml.h"
#include "cli/local/api_server.h"
#include "gtest/gtest.h"
#include "operator/training_job/apply.h"
#include "operator/training_job/training_job_reconciler.h"
#include "tests/manual_clock.h"
#include "tests/operator/controller/forwarding_client.h"

namespace grapevine::training_job {

// Counts the reads and creations of each resource, and fails those that it is told to.
class FailingClient final : public controller::ForwardingClient {
 public:
  using ForwardingClient::ForwardingClient;

  Answer Get(const controller::Resource& resource, std::string_view name_space,
             std::string_view name) override {
    if (absl::Status status = Call(resource); !status.ok()) return status;
    return ForwardingClient::Get(resource, name_space, name);
  }
  Answer Create(const controller::Resource& resource, const nlohmann::json& object) override {
    if (absl::Status status = Call(resource); !status.ok()) return status;
    return ForwardingClient::Create(resource, object);
  }
  Answer Patch(const controller::Resource& resource, std::string_view name_space,
               std::string_view name, const nlohmann::json& patch) override {
    if (!patches.ok()) return patches;
    return ForwardingClient::Patch(resource, name_space, name, patch);
  }

  std::map<std::string, absl::Status> failures;  // by plural
  std::map<std::string, int> calls;              // the same
  absl::Status patches;

 private:
  absl::Status Call(const controller::Resource& resource) {
    if (resource == kPods) return absl::OkStatus();  // they are made on several threads
    ++calls[resource.plural];
    return failures[resource.plural];
  }
};

// The reconciler as in a cluster, over the in-memory API server. Jobs are in the namespace
// "default", and the operator is in "system". No worker runs.
class ReconcilerRig : public ::testing::Test {
 protected:
  using json = nlohmann::json;

  ReconcilerRig() { Restart(); }

  void Restart(bool pod_network = true) {
    coordinator_ =
        std::make_unique<coordinator::Coordinator>(clock_, [](const coordinator::JobKey&) {});
    reconciler_ = std::make_unique<TrainingJobReconciler>(
        ReconcilerParts{.client = &client_,
                        .jobs = &jobs_,
                        .pods = &pods_,
                        .graphs = &graphs_,
                        .coordinator = coordinator_.get(),
                        .auxiliary_resources = true,
                        .template_name_space = "system",
                        .clock = &clock_,
                        .wall = [this] { return wall_; },
                        .on_event =
                            [this](const auto&, const JobEvent& event) {
                              events_[event.reason].push_back(event.note);
                            }},
        WorkerLaunch{
            .coordinator_address = "hub:1", .image = "chart:1", .pod_network = pod_network});
  }

  // Makes the job, or patches its spec. `spec` is YAML.
  void Submit(const std::string& name, const std::string& spec) {
    const json job = {{"apiVersion", api::kApiVersion},
                      {"kind", api::kTrainingJobKind},
                      {"metadata", {{"name", name}, {"namespace", "default"}}},
                      {"spec", api::ParseYaml(spec).value()}};
    if (server_.Create(kTrainingJobs, job).ok()) return;
    EXPECT_TRUE(server_.Patch(kTrainingJobs, "default", name, job).ok());
  }

  void Withdraw(const std::string& name) {
    EXPECT_TRUE(server_.Delete(kTrainingJobs, "default", name, {}).ok());
    jobs_.Replace(All(kTrainingJobs));
    EXPECT_TRUE(reconciler_->Reconcile({"default", name}).ok());
  }

  // Lets `time` pass, and reconciles all jobs a few times with fresh caches.
  void Settle(Duration time = 1ms) {
    clock_.Advance(time);
    for (int round = 0; round < 3; ++round) {
      for (const json& job : All(kTrainingJobs)) {
        jobs_.Replace(All(kTrainingJobs));
        pods_.Replace(All(kPods));
        graphs_.Replace(All(kCommunicationGraphs));
        const auto result = reconciler_->Reconcile(controller::KeyOf(job));
        ASSERT_TRUE(result.ok()) << result.status();
        again_ = result->requeue_after;
      }
    }
  }

  std::vector<json> All(const controller::Resource& resource) {
    return server_.List(resource, "", {}).value()["items"].get<std::vector<json>>();
  }
  std::vector<std::string> PodNames() {
    std::vector<std::string> names;
    for (const json& pod : All(kPods)) names.push_back(controller::KeyOf(pod).name);
    return names;
  }
  json PodNamed(const std::string& name) { return server_.Get(kPods, "default", name).value(); }
  void RemovePod(const std::string& name) {
    EXPECT_TRUE(server_.Delete(kPods, "default", name, {.grace_period_seconds = 0}).ok());
  }
  api::Condition ConditionOf(const std::string& job, const char* type) {
    const auto status =
        api::StatusFromJson(server_.Get(kTrainingJobs, "default", job).value()["status"]);
    const api::Condition* found = api::FindCondition(status.conditions, type);
    return found == nullptr ? api::Condition() : *found;
  }

  ManualClock clock_;
  api::WallTime wall_{std::chrono::seconds(1'700'000'000)};
  local::ApiServer server_;
  FailingClient client_{server_};
  std::map<std::string, std::vector<std::string>> events_;  // notes by reason
  std::optional<Duration> again_;                           // as the last reconciliation asked

 private:
  controller::ObjectStore jobs_, graphs_;
  controller::ObjectStore pods_{api::kJobNameLabel};
  std::unique_ptr<coordinator::Coordinator> coordinator_;
  std::unique_ptr<TrainingJobReconciler> reconciler_;
};

}  // namespace grapevine::training_job
