#include "operator/training_job/status/dropped_fields.h"

#include "fmt/format.h"

namespace grapevine::training_job {

std::vector<std::string> DroppedFields(const nlohmann::json& sent, const nlohmann::json& stored,
                                       const std::string& path) {
  std::vector<std::string> dropped;
  if (!sent.is_object()) return dropped;
  for (const auto& [name, value] : sent.items()) {
    const std::string field = fmt::format("{}.{}", path, name);
    if (stored.contains(name)) {
      const std::vector<std::string> inner = DroppedFields(value, stored[name], field);
      dropped.insert(dropped.end(), inner.begin(), inner.end());
    } else {
      dropped.push_back(field);
    }
  }
  return dropped;
}

}  // namespace grapevine::training_job
