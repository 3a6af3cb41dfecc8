#include "worker/assembly/environment.h"

#include <unistd.h>

#include <cstdlib>
#include <utility>

#include "base/text.h"
#include "fmt/format.h"

namespace grapevine::worker {

absl::StatusOr<Environment> ReadEnvironment() {
  const auto get = [](const char* name, const char* fallback) {
    const char* value = std::getenv(name);
    return std::string(value != nullptr ? value : fallback);
  };
  Environment found{.coordinator = get("GRAPEVINE_HUB", ""),
                    .name_space = get("GRAPEVINE_NAMESPACE", ""),
                    .job = get("GRAPEVINE_JOB", ""),
                    .pod = get("GRAPEVINE_POD", ""),
                    .pod_uid = get("GRAPEVINE_POD_UID", ""),
                    .listen = get("GRAPEVINE_LISTEN", "127.0.0.1:0"),
                    .advertise = get("GRAPEVINE_ADVERTISE", ""),
                    .metrics = get("GRAPEVINE_METRICS", "127.0.0.1:0"),
                    .trusted = get("GRAPEVINE_TRUSTED", ""),
                    .token = get("GRAPEVINE_TOKEN", ""),
                    .gpu = get("GRAPEVINE_GPU", ""),
                    .dataset = get("GRAPEVINE_DATASET", ""),
                    .stop_file = get("GRAPEVINE_STOP_FILE", ""),
                    .dials_only = get("GRAPEVINE_ADVERTISE", "") == "none",
                    .lacks_checkpoints = get("GRAPEVINE_CHECKPOINTS", "") == "none",
                    .joined = !get("GRAPEVINE_MACHINE", "").empty()};
  if (found.gpu == "a claim" && access("/dev/nvidiactl", F_OK) != 0) found.gpu.clear();
  std::string missing;
  for (const auto& [name, value] : {std::pair{"GRAPEVINE_HUB", &found.coordinator},
                                    {"GRAPEVINE_NAMESPACE", &found.name_space},
                                    {"GRAPEVINE_JOB", &found.job},
                                    {"GRAPEVINE_POD", &found.pod}}) {
    if (value->empty()) missing += fmt::format(" {}", name);
  }
  if (!missing.empty()) {
    return absl::InvalidArgumentError(
        fmt::format("required environment variables are not set:{}", missing));
  }
  if (!found.token.empty() && found.trusted.empty()) {
    return absl::InvalidArgumentError(
        "GRAPEVINE_TRUSTED must be set when GRAPEVINE_TOKEN is set, so that the token is sent only "
        "to the operator");
  }
  const std::string threads = get("GRAPEVINE_THREADS", "1");
  found.threads = ParseNumber<int>(threads).value_or(0);
  if (found.threads < 1 || found.threads > 1024) {
    return absl::InvalidArgumentError(
        fmt::format("GRAPEVINE_THREADS must be an integer from 1 to 1024, got '{}'", threads));
  }
  return found;
}

}  // namespace grapevine::worker
