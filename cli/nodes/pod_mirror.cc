#include "cli/nodes/pod_mirror.h"

#include <algorithm>
#include <utility>

#include "api/object_fields.h"
#include "base/json_dump.h"
#include "cli/local/pod_process.h"
#include "cli/nodes/message_checks.h"
#include "fmt/format.h"
#include "operator/controller/object_store.h"

namespace grapevine::nodes {
namespace {

constexpr int kOwnGrace = -1;

}  // namespace

nlohmann::json PodMirror::Pods() const {
  auto list = local_->List(controller::kPods, "", {});
  return list.ok() ? std::move((*list)["items"]) : nlohmann::json::array();
}

void PodMirror::Delete(const nlohmann::json& pod, int grace_seconds) {
  const controller::Request key = controller::KeyOf(pod);
  local_
      ->Delete(controller::kPods, key.name_space, key.name, {.grace_period_seconds = grace_seconds})
      .IgnoreError();  // the kubelet has removed it
}

v1::State PodMirror::Report() const {
  v1::State state;
  if (leaving_) {
    for (const auto& [uid, phase] : phases_) state.add_pods()->set_uid(uid);
    return state;
  }
  for (const nlohmann::json& pod : Pods()) {
    v1::State::Pod& report = *state.add_pods();
    report.set_uid(controller::UidOf(pod));
    const std::string phase = api::Text(pod["status"], "phase");
    const auto known = phases_.find(report.uid());
    if (phase != "Pending" && (known == phases_.end() || known->second != phase)) {
      report.set_status_json(DumpJson(pod["status"]));
    }
  }
  return state;
}

std::vector<std::string> PodMirror::Follow(const v1::Orders& orders) {
  if (leaving_) return {};
  std::vector<std::string> news;
  for (const nlohmann::json& pod : Pods()) {
    const auto order =
        std::ranges::find(orders.pods(), controller::UidOf(pod), &v1::Orders::Pod::uid);
    if (order == orders.pods().end()) {
      Delete(pod, 0);
    } else if (order->deleted()) {
      Delete(pod, kOwnGrace);
    } else if (order->phase() != phases_[order->uid()] && order->phase() != "Succeeded" &&
               (order->phase() != "Failed" || local::HasFailed(api::Child(pod, "status")))) {
      news.push_back(fmt::format("worker {} has {}", controller::KeyOf(pod).name,
                                 order->phase() == "Failed" ? "failed" : "started"));
    }
  }
  const std::map<std::string, std::string> known = std::exchange(phases_, {});
  for (const v1::Orders::Pod& order : orders.pods()) {
    phases_[order.uid()] = order.phase();
    if (order.json().empty()) continue;
    std::optional<nlohmann::json> pod = ReadOrderedPod(order);
    if (!pod) {
      if (!known.contains(order.uid())) news.emplace_back("ignored an invalid pod from the head");
      continue;
    }
    (*pod)["metadata"].erase("resourceVersion");
    (*pod)["metadata"].erase("ownerReferences");
    local_->Create(controller::kPods, *pod).IgnoreError();  // it comes again while it is missing
  }
  return news;
}

void PodMirror::Leave() {
  leaving_ = true;
  for (const nlohmann::json& pod : Pods()) Delete(pod, kOwnGrace);
}

}  // namespace grapevine::nodes
