#include "cli/nodes/head_state.h"

#include <utility>

#include "api/object_fields.h"
#include "base/json_dump.h"
#include "base/secret.h"

namespace grapevine::nodes {

namespace {

constexpr int kHeadStateFormat = 1;

}  // namespace

// The keys are those of released files and must not change.
std::string SerializeHeadState(const HeadState& state) {
  nlohmann::json saved = {{"format", kHeadStateFormat}, {"token", state.token},
                          {"port", state.port},         {"secret", state.secret},
                          {"terms", state.config_hash}, {"machines", state.nodes},
                          {"graph", state.graph}};
  if (!state.slurm_jobs.empty()) saved["slurmJobs"] = state.slurm_jobs;
  return DumpJson(saved);
}

std::optional<HeadState> ParseHeadState(const std::string& text) {
  const nlohmann::json saved = nlohmann::json::parse(text, nullptr, /*allow_exceptions=*/false);
  if (api::Child(saved, "format") != kHeadStateFormat) return std::nullopt;
  const nlohmann::json& port = api::Child(saved, "port");
  std::set<std::string> slurm_jobs;
  for (const nlohmann::json& id : api::Child(saved, "slurmJobs")) {
    if (id.is_string()) slurm_jobs.insert(id.get<std::string>());
  }
  return HeadState{.token = api::Text(saved, "token"),
                   .port = port.is_number_integer() ? port.get<int>() : 0,
                   .secret = api::Child(saved, "secret"),
                   .config_hash = api::Text(saved, "terms"),
                   .nodes = api::Child(saved, "machines"),
                   .graph = api::Child(saved, "graph"),
                   .slurm_jobs = std::move(slurm_jobs)};
}

std::string ConfigHash(const std::string& release, const api::TrainingJobSpec& spec,
                       const Fingerprints& script, const Fingerprints& dataset) {
  const nlohmann::json fields = api::ToJson(spec);
  const nlohmann::json config = {release, fields["algorithm"], fields["graph"], script, dataset};
  return HashText(DumpJson(config), 16);
}

}  // namespace grapevine::nodes
