#include <iterator>

#include "api/communication_graph.h"
#include "api/protocol.h"
#include "operator/coordinator/coordinator.h"
#include "operator/training_job/status/graph_record.h"
#include "tests/fuzz/mutator.h"
#include "tests/fuzz/require.h"
#include "tests/fuzz/targets.h"

namespace grapevine::fuzz {
namespace {

using nlohmann::json;

constexpr std::string_view kGraphTokens[] = {
    "epoch",    "lastEpoch", "lastMember", "members", "edges",  "active", "passive",
    "progress", "done",      "samples",    "status",  "reason", "0.5",    "dataEpoch"};

constexpr std::string_view kGraph = R"({"apiVersion": "grapevine.dev/v1alpha1",
"kind": "CommunicationGraph", "metadata": {"name": "a", "namespace": "n", "uid": "u"},
"status": {"epoch": 7, "lastEpoch": 8, "lastMember": 9, "members": [
  {"id": 2, "pod": "a-0-0", "address": "h:1", "side": "passive", "since": "2024-05-01T09:30:00Z"},
  {"id": 4, "pod": "a-1-0", "address": "h:2", "side": "active", "since": "2024-05-01T09:30:00Z"},
  {"id": 5, "pod": "a-2-0", "address": "h:3", "side": "passive", "since": "2024-05-01T09:30:00Z"}],
 "edges": [[4, 2], [4, 5]], "spectralGap": "0.5", "reason": "r",
 "progress": {"samples": 70, "dataEpoch": 1, "done": [[1, 0, 2], [2, 0, 1]]}}})";

class Nobody final : public coordinator::Sink {
 public:
  bool Send(const coordinator::HubMessage&) override { return true; }
  void Close() override {}
};

// A coordinator that takes the job over: one member comes back and says how large the data is.
void TakeOver(const coordinator::JobRecord& record) {
  const RealClock clock;
  coordinator::Coordinator coordinator(clock, [](const coordinator::JobKey&) {});
  const coordinator::JobKey key{"n", "a"};
  coordinator.EnsureJob(key, {.uid = "j", .spec_json = "{}", .batch_size = 10, .data_epochs = 3},
                        record);
  coordinator::WorkerMessage message;
  auto& registration = *message.mutable_register_();
  registration.set_protocol(api::kProtocol);
  registration.set_namespace_("n");
  registration.set_job("a");
  registration.set_job_uid("j");
  registration.set_pod("a-1-0");
  registration.set_address("h:2");
  registration.set_member(4);
  registration.mutable_built()->set_samples(50);
  coordinator.OnMessage(coordinator.Connect(std::make_shared<Nobody>()), message);
  coordinator.Tick();
  Require(coordinator.Observe(key).epoch >= record.epoch, "the epoch goes back");
  const coordinator::JobRecord next = coordinator.Record(key);
  Require(next.last_epoch >= record.last_epoch && next.last_member >= record.last_member,
          "a number may be given again");
  const uint64_t epoch =
      coordinator.Apply(key, {.publish = coordinator::Publication{.graph = record.graph}});
  Require(epoch > record.last_epoch, "an epoch is given again");
}

}  // namespace

void FuzzRecord(std::string_view input) {
  const json object = json::parse(input, nullptr, /*allow_exceptions=*/false);
  const absl::StatusOr<api::CommunicationGraph> graph = api::CommunicationGraphFromJson(object);
  if (!graph.ok()) {
    Require(absl::IsInvalidArgument(graph.status()), "an error of another kind");
    return;
  }
  if (graph->metadata.name_space.empty()) return;  // no API server has such
  const auto again = api::CommunicationGraphFromJson(json::parse(api::ToJson(*graph).dump()));
  Require(again.ok() && *again == *graph, "what it wrote it reads as another graph");
  const absl::StatusOr<coordinator::JobRecord> record = training_job::ToRecord(*graph);
  if (record.ok()) TakeOver(*record);
}

std::string MakeRecord(uint64_t number) {
  Mutator mutator(number, kGraphTokens);
  json graph = json::parse(kGraph);
  if (number == 0) return graph.dump();
  json& part = mutator.OneIn(4) ? graph : graph["status"];
  part = mutator.Json(part);
  const std::string text = graph.dump();
  return mutator.OneIn(8) ? mutator.Bytes(text, kGraph) : text;
}

}  // namespace grapevine::fuzz
