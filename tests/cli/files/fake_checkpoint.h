#pragma once

#include <cstdint>
#include <string>

#include "nlohmann/json.hpp"

namespace grapevine::files {

// The bytes of a checkpoint without tensors.
inline std::string FakeCheckpoint(const std::string& job_uid, int64_t samples,
                                  const std::string& frozen = "") {
  nlohmann::json metadata = {{"jobUid", job_uid},
                             {"progress", nlohmann::json{{"samples", samples}}.dump()}};
  if (!frozen.empty()) metadata["frozen"] = frozen;
  const std::string header = nlohmann::json{{"__metadata__", metadata}}.dump();
  const uint64_t length = header.size();
  return std::string(reinterpret_cast<const char*>(&length), sizeof length) + header;
}

}  // namespace grapevine::files
