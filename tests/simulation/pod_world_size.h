#pragma once

#include <cstdint>
#include <string>

#include "nlohmann/json.hpp"

namespace grapevine::simulation {

// As the script of this pod finds it in its environment.
inline int64_t WorldSizeOfPod(const nlohmann::json& pod) {
  for (const auto& each : pod.value("/spec/containers/0/env"_json_pointer, nlohmann::json())) {
    if (each["name"] == "GRAPEVINE_WORLD_SIZE") return std::stoll(each.value("value", ""));
  }
  return 1;
}

}  // namespace grapevine::simulation
