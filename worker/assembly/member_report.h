#pragma once

#include "api/topology.pb.h"
#include "worker/gossip/gossip_counts.h"
#include "worker/script/script_trainer.h"
#include "worker/train/trainer.h"
#include "worker/transport/transport.h"

namespace grapevine::worker {

// What a worker's parts have counted since it started, under all of its member ids.
struct PartCounts {
  train::TrainerCounts trainer;
  gossip::GossipCounts gossip;
  transport::Traffic traffic;
};

// Sets everything in the report except leases: the latest values, and totals since `baseline`,
// which is the report as of when the current member id was taken.
void FillReport(const PartCounts& counts, const topology::v1::Report& baseline,
                topology::v1::Report& report);

// Sets what only a script reports, and takes the numbers that it has logged.
void FillScriptReport(script::ScriptTrainer& script, topology::v1::Report& report);

topology::v1::ScriptResult Describe(const train::ScriptResult& result);

}  // namespace grapevine::worker
