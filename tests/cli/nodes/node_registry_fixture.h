#pragma once

#include <set>
#include <string>

#include "api/labels.h"
#include "cli/local/api_server.h"
#include "cli/local/pod_process.h"
#include "cli/nodes/node_registry.h"
#include "cli/nodes/pod_mirror.h"
#include "gtest/gtest.h"
#include "tests/manual_clock.h"

namespace grapevine::nodes {

// A head's registry, and one node with its mirror. The test is the operator and the kubelet.
class NodeRegistryFixture : public ::testing::Test {
 protected:
  NodeRegistryOptions OptionsFor(local::ApiServer& server) {
    NodeRegistryOptions options{.client = &server,
                                .clock = &clock_,
                                .on_change = [] {},
                                .ready_pods = [this] { return members_; },
                                .has_own_workers = [this] { return own_workers_; }};
    options.job.metadata.name = "job";
    options.job.metadata.name_space = "default";
    return options;
  }
  static v1::Offer OfferOf(const std::string& name) {
    v1::Offer offer;
    offer.set_name(name);
    offer.set_places(2);
    offer.set_reaches_workers(true);
    return offer;
  }
  v1::Welcome Join(const std::string& name) {
    return registry_.Join(OfferOf(name), "10.0.0.2", absl::OkStatus()).value();
  }
  void MakePod(const std::string& name, const std::string& node) {
    nlohmann::json pod = {
        {"metadata", {{"name", name}, {"labels", {{api::kWorkerGroupLabel, node}}}}},
        {"spec", {{"nodeName", node}}}};
    pod["spec"]["containers"][0]["terminationMessagePolicy"] = "FallbackToLogsOnError";
    ASSERT_TRUE(head_.Create(controller::kPods, pod).ok());
  }
  // "gone" if there is no such pod, "deleted" while it ends.
  static std::string PhaseOn(local::ApiServer& server, const std::string& name) {
    const auto pod = server.Get(controller::kPods, "default", name);
    if (!pod.ok()) return "gone";
    if (pod->at("metadata").contains("deletionTimestamp")) return "deleted";
    return pod->at("status").at("phase");
  }
  void EndOnNode(const std::string& name, int code) {
    nlohmann::json pod = node_.Get(controller::kPods, "default", name).value();
    pod["status"] = local::ExitedStatus(pod, {.code = code}, "", {});
    ASSERT_TRUE(node_.UpdateStatus(controller::kPods, pod).ok());
  }
  absl::Status Sync(NodeRegistry& registry) {
    v1::State state = mirror_.Report();
    state.set_key(key_);
    const auto orders = registry.Sync(state);
    if (orders.ok()) mirror_.Follow(*orders);
    return orders.status();
  }
  absl::Status Sync() { return Sync(registry_); }
  static std::vector<std::string> TakeLines(NodeRegistry& registry) {
    std::vector<std::string> lines;
    for (const output::Message& message : registry.TakeMessages()) lines.push_back(message.plain);
    return lines;
  }
  void Pass(Duration time) {
    for (; time > 0s; time -= 1s) {
      clock_.Advance(1s);
      registry_.Tick({});
    }
  }

  ManualClock clock_;
  std::set<std::string> members_ = {"job-0-0"};
  bool own_workers_ = true;
  local::ApiServer head_, node_;
  NodeRegistry registry_{OptionsFor(head_)};
  PodMirror mirror_{&node_};
  const std::string key_ = Join("lab").key();
};

}  // namespace grapevine::nodes
