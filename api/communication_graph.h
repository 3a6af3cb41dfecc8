#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "api/batch_range.h"
#include "api/member.h"
#include "api/object_meta.h"
#include "nlohmann/json.hpp"

namespace grapevine::api {

struct GraphMember {
  MemberId id = 0;
  std::string pod;
  std::string address;  // host:port
  Side side = Side::kPassive;
  std::string since;  // RFC 3339; empty if it was left out to save space, see ToJson

  bool operator==(const GraphMember&) const = default;
};

// The job's progress when this was written, for a new leader.
struct GraphProgress {
  int64_t samples = 0;
  int64_t data_epoch = 0;        // all earlier ones are complete
  std::vector<BatchRange> done;  // of this one and later ones
  Batching batching{};

  bool operator==(const GraphProgress&) const = default;
};

// The CommunicationGraph resource, owned by the job of the same name: how people and a new leader
// see the graph. It has only a status. Workers get their neighbours from the coordinator.
struct CommunicationGraph {
  ObjectMeta metadata;
  uint64_t epoch = 0;  // the graph version
  // The highest graph version and member id that may have been given out. A new leader raises both
  // before it gives out any. At least `epoch` and the highest id of `members`.
  uint64_t last_epoch = 0;
  MemberId last_member = 0;
  std::vector<GraphMember> members;
  std::vector<std::pair<MemberId, MemberId>> edges;  // active first
  double spectral_gap = 0;
  std::string reason;  // of the last change
  std::optional<GraphProgress> progress;

  bool operator==(const CommunicationGraph&) const = default;
};

// The result has at most about 1.3 MB, since etcd rejects objects of 1.5 MiB. To fit, a large graph
// is written without its edges, and a very large one also without `since` and without the job's
// name at the start of pod names.
nlohmann::json ToJson(const CommunicationGraph& graph);

// InvalidArgument if it is malformed or an edge names a member that is not listed: a new leader
// must not continue from half a graph. If there are no edges, the leader plans new ones; until then
// members keep the neighbours that they were told.
absl::StatusOr<CommunicationGraph> CommunicationGraphFromJson(const nlohmann::json& object);

}  // namespace grapevine::api
