#pragma once

#include <string>

#include "api/topology.pb.h"
#include "operator/coordinator/job_config.h"
#include "operator/progress/ledger.h"

namespace grapevine::coordinator {

// How much a job trains. `built` is from its first worker. batch_size is 0 if that is not known.
// A script's job keeps the batching that its progress is counted in: `recorded` by an earlier
// coordinator, or else one that `built` knows of. If its epochs have another length than its
// checkpoint's, it keeps the batch size. REQUIRES: WhyUnlike(built, nullptr) is empty.
progress::LedgerOptions PlanOf(const JobConfig& config, const topology::v1::Built& built,
                               const api::Batching& recorded);

// Why a worker cannot take part that trains like this; empty if it can. `plan`: the job's; null for
// its first worker.
std::string WhyUnlike(const topology::v1::Built& built, const progress::LedgerOptions* plan);

// Whether a worker's training set has another length than the job's, by more than rounding to whole
// batches explains. False if its numbers are not valid.
bool HasOtherData(const topology::v1::Built& built, const progress::LedgerOptions& plan);

topology::v1::Batching ToProto(const api::Batching& batching);
api::Batching FromProto(const topology::v1::Batching& batching);

}  // namespace grapevine::coordinator
