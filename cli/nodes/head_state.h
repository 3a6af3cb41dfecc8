#pragma once

#include <optional>
#include <set>
#include <string>

#include "api/training_job.h"
#include "cli/nodes/fingerprints.h"
#include "nlohmann/json.hpp"

namespace grapevine::nodes {

// What the head saves in machines.json, so that the other nodes can reconnect after --resume.
struct HeadState {
  std::string token;
  int port = 0;                      // of the coordinator; 0: unknown
  nlohmann::json secret;             // the Secret with the certificate authority
  std::string config_hash;           // see ConfigHash
  nlohmann::json nodes;              // from NodeRegistry::Save; null if there are none
  nlohmann::json graph;              // the CommunicationGraph; null without nodes
  std::set<std::string> slurm_jobs;  // the ids of those in which the head has run

  bool operator==(const HeadState&) const = default;
};

std::string SerializeHeadState(const HeadState& state);
// nullopt if `text` is not JSON or has another format version. A missing field gets its default.
std::optional<HeadState> ParseHeadState(const std::string& text);

// A hash of all that a node is checked against when it joins. If it differs after --resume, the
// nodes must join again.
std::string ConfigHash(const std::string& release, const api::TrainingJobSpec& spec,
                       const Fingerprints& script, const Fingerprints& dataset);

}  // namespace grapevine::nodes
