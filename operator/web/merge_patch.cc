#include "operator/web/merge_patch.h"

namespace grapevine::web {

nlohmann::json MergePatch(const nlohmann::json& from, const nlohmann::json& to) {
  nlohmann::json patch = nlohmann::json::object();
  for (const auto& [name, value] : from.items()) {
    if (!to.contains(name)) patch[name] = nullptr;
  }
  for (const auto& [name, value] : to.items()) {
    const auto before = from.find(name);
    if (before == from.end()) {
      patch[name] = value;
    } else if (*before != value) {
      patch[name] = before->is_object() && value.is_object() ? MergePatch(*before, value) : value;
    }
  }
  return patch;
}

}  // namespace grapevine::web
