#include "api/communication_graph.h"

#include <algorithm>
#include <set>

#include "absl/status/status.h"
#include "api/decimal.h"
#include "api/field_reader.h"
#include "api/labels.h"
#include "fmt/format.h"

namespace grapevine::api {
namespace {

using nlohmann::json;

const char* ToString(Side side) { return side == Side::kActive ? "active" : "passive"; }

// The highest number accepted for any counter here. No job reaches it, and adding to it does not
// overflow.
constexpr uint64_t kMostCounted = uint64_t{1} << 62;

// Rejects negative numbers and fractions, which the library would silently convert.
uint64_t Count(const json& value) {
  const bool whole =
      value.is_number_unsigned() || (value.is_number_integer() && value.get<int64_t>() >= 0);
  if (!whole || value.get<uint64_t>() > kMostCounted) {
    throw json::other_error::create(
        501, fmt::format("must be from 0 to {}, got {}", kMostCounted, Found(value)), nullptr);
  }
  return value.get<uint64_t>();
}

uint64_t CountOrZero(const json& object, const char* key) {
  const auto found = object.find(key);
  return found == object.end() ? 0 : Count(*found);
}

int64_t SignedCount(const json& value) { return static_cast<int64_t>(Count(value)); }

// Size of the status as text. The rest of the object takes some kilobytes.
constexpr size_t kMostBytes = 1'300'000;
constexpr size_t kLeastBytesOfEdge = 6;  // [1,2] and a comma

// How much of the graph the status contains.
enum class Extent { kAll, kWithoutEdges, kLeast };

GraphProgress ReadProgress(const json& object) {
  GraphProgress progress{.samples = SignedCount(object.at("samples")),
                         .data_epoch = SignedCount(object.at("dataEpoch"))};
  for (const json& each : object.at("done")) {
    progress.done.push_back(
        {SignedCount(each.at(0)), SignedCount(each.at(1)), SignedCount(each.at(2))});
  }
  if (object.contains("batchSize")) {
    progress.batching = {.samples = SignedCount(object.at("samplesPerDataEpoch")),
                         .batch_size = SignedCount(object.at("batchSize")),
                         .step_batches = SignedCount(object.value("stepBatches", json(1)))};
  }
  return progress;
}

// Throws the library's exceptions for absent fields and wrong types.
CommunicationGraph ReadOrThrow(const json& object) {
  CommunicationGraph graph;
  graph.metadata = MetadataOf(object);
  if (!object.is_object()) throw json::other_error::create(501, "not a mapping", nullptr);
  if (!object.contains("status")) return graph;
  const json& status = object.at("status");
  graph.epoch = Count(status.at("epoch"));
  for (const json& each : status.at("members")) {
    const auto side = each.at("side").get<std::string>();
    if (side != "active" && side != "passive") {
      throw json::other_error::create(501, "side is neither active nor passive", nullptr);
    }
    auto pod = each.at("pod").get<std::string>();
    if (pod.starts_with('-')) pod.insert(0, graph.metadata.name);
    graph.members.push_back({.id = Count(each.at("id")),
                             .pod = std::move(pod),
                             .address = each.at("address").get<std::string>(),
                             .side = side == "active" ? Side::kActive : Side::kPassive,
                             .since = each.value("since", "")});
  }
  for (const json& each : status.at("edges")) {
    graph.edges.emplace_back(Count(each.at(0)), Count(each.at(1)));
  }
  graph.spectral_gap = ParseDecimal(status.at("spectralGap").get<std::string>()).value_or(0);
  graph.reason = status.value("reason", "");
  graph.last_epoch = std::max(CountOrZero(status, "lastEpoch"), graph.epoch);
  graph.last_member = CountOrZero(status, "lastMember");
  for (const GraphMember& member : graph.members) {
    graph.last_member = std::max(graph.last_member, member.id);
  }
  if (status.contains("progress")) graph.progress = ReadProgress(status.at("progress"));
  return graph;
}

json ToJson(const GraphProgress& progress) {
  json done = json::array();
  for (const BatchRange& range : progress.done) {
    done.push_back(json::array({range.data_epoch, range.first_batch, range.end_batch}));
  }
  json written = {
      {"samples", progress.samples}, {"dataEpoch", progress.data_epoch}, {"done", std::move(done)}};
  if (progress.batching.batch_size > 0) {
    written["samplesPerDataEpoch"] = progress.batching.samples;
    written["batchSize"] = progress.batching.batch_size;
  }
  if (progress.batching.step_batches > 1) written["stepBatches"] = progress.batching.step_batches;
  return written;
}

json MembersOf(const CommunicationGraph& graph, Extent extent) {
  const std::string prefix = graph.metadata.name + "-";
  json members = json::array();
  for (const GraphMember& member : graph.members) {
    const bool shortened = extent == Extent::kLeast && member.pod.starts_with(prefix);
    json& each = members.emplace_back(
        json{{"id", member.id},
             {"pod", shortened ? member.pod.substr(prefix.size() - 1) : member.pod},
             {"address", member.address},
             {"side", ToString(member.side)}});
    if (extent != Extent::kLeast && !member.since.empty()) each["since"] = member.since;
  }
  return members;
}

json StatusOf(const CommunicationGraph& graph, Extent extent) {
  json edges = json::array();
  if (extent == Extent::kAll) {
    for (const auto& [active, passive] : graph.edges) {
      edges.push_back(json::array({active, passive}));
    }
  }
  json status = {{"epoch", graph.epoch},
                 {"lastEpoch", graph.last_epoch},
                 {"lastMember", graph.last_member},
                 {"members", MembersOf(graph, extent)},
                 {"edges", std::move(edges)},
                 {"spectralGap", FormatDecimal(graph.spectral_gap)},
                 {"reason", graph.reason}};
  if (graph.progress) status["progress"] = ToJson(*graph.progress);
  return status;
}

json StatusThatFits(const CommunicationGraph& graph) {
  const bool may_have_edges = graph.edges.size() <= kMostBytes / kLeastBytesOfEdge;
  for (const Extent extent : {Extent::kAll, Extent::kWithoutEdges}) {
    if (extent == Extent::kAll && !may_have_edges) continue;
    json status = StatusOf(graph, extent);
    if (status.dump().size() <= kMostBytes) return status;
  }
  return StatusOf(graph, Extent::kLeast);
}

}  // namespace

json ToJson(const CommunicationGraph& graph) {
  return {{"apiVersion", kApiVersion},
          {"kind", kCommunicationGraphKind},
          {"metadata", ToJson(graph.metadata)},
          {"status", StatusThatFits(graph)}};
}

absl::StatusOr<CommunicationGraph> CommunicationGraphFromJson(const json& object) {
  CommunicationGraph graph;
  try {
    graph = ReadOrThrow(object);
  } catch (const json::exception& error) {
    return absl::InvalidArgumentError(fmt::format("CommunicationGraph: {}", error.what()));
  }
  std::set<MemberId> known;
  for (const GraphMember& member : graph.members) {
    if (!known.insert(member.id).second) {
      return absl::InvalidArgumentError(
          fmt::format("CommunicationGraph: member {} is listed twice", member.id));
    }
  }
  for (const auto& [active, passive] : graph.edges) {
    if (!known.contains(active) || !known.contains(passive)) {
      return absl::InvalidArgumentError(fmt::format(
          "CommunicationGraph: edge [{}, {}] names a member that is not listed", active, passive));
    }
  }
  return graph;
}

}  // namespace grapevine::api
