#pragma once

#include "absl/status/statusor.h"
#include "api/communication_graph.h"
#include "operator/coordinator/job_record.h"

namespace grapevine::training_job {

// A record has more done ranges than this only while an extraordinary number of leases is out. Then
// the progress is not written until they are fewer.
inline constexpr size_t kMostDoneRanges = 20'000;

// Converts the coordinator's record of a job to its CommunicationGraph, and back. The writer fills
// in `since`, the spectral gap and the reason. Pure.
api::CommunicationGraph ToGraph(const coordinator::JobRecord& record);

// InvalidArgument if its edges do not form a graph.
absl::StatusOr<coordinator::JobRecord> ToRecord(const api::CommunicationGraph& graph);

}  // namespace grapevine::training_job
