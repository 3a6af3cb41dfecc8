#pragma once

#include <optional>
#include <string>

#include "operator/training_job/observed.h"

namespace grapevine::training_job {

// How long a script may run without connecting before the job warns. The job does not fail then,
// since imports and downloads may take longer.
inline constexpr Duration kConnectTime = 120s;

struct UnconnectedScripts {
  std::string warning;             // empty until a pod has run for kConnectTime
  std::optional<Duration> due_in;  // time until there is one
};

// Empty if any script has connected, if the job trains a built-in model, or if no pod runs. Pure.
UnconnectedScripts CheckUnconnectedScripts(const Observed& observed);

// What to change so that the script of this pod connects, with the command that would work. Pure.
std::string HowToConnect(const api::TrainingJobSpec& spec, const WorkerPod& pod);

}  // namespace grapevine::training_job
