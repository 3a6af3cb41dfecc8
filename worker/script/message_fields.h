#pragma once

#include <cstdint>
#include <optional>

#include "nlohmann/json_fwd.hpp"
#include "worker/script/hand_over_state.h"
#include "worker/script/script_batches.h"
#include "worker/script/update_meter.h"
#include "worker/train/trainer.h"
#include "worker/wire/chunk_grid.h"

namespace grapevine::script {

// The fields of a script's messages, which script_link.h lists. One that is missing or has another
// type is empty, false or 0. Pure functions; the struct is thread-compatible.

// What has happened since the script's last message. Any message may have these fields.
struct ScriptReport {
  Steps steps;
  int64_t done = 0, skipped = 0;  // batches
  int64_t untrained = 0;          // of the last done ones; the script ends without their step
  int64_t resets = 0;             // of the optimisers
  bool training_changed = false;  // see train::UpdateGuard::Restart
  std::optional<double> step_seconds, loss, learning_rate;
};

ScriptReport ReportIn(const nlohmann::json& any);
HandOver HandOverIn(const nlohmann::json& weights);
ScriptBatches::Request RequestIn(const nlohmann::json& next);
uint64_t PublicationIn(const nlohmann::json& of_carry);
train::ScriptResult ResultIn(const nlohmann::json& finalized);

// As the script gets them: the first element and the end of each range.
nlohmann::json RangesOf(const gossip::Chunks& chunks, const wire::ChunkGrid& grid);

}  // namespace grapevine::script
