#include "worker/store/parameter_layout.h"

#include <algorithm>
#include <utility>

#include "base/text.h"

namespace grapevine::store {

ParameterLayout MakeParameterLayout(std::vector<ParameterEntry> entries) {
  std::stable_sort(entries.begin(), entries.end(),
                   [](const auto& a, const auto& b) { return a.kind < b.kind; });
  ParameterLayout layout;
  std::string hashed;
  const auto add = [&hashed](uint64_t number) {
    for (int shift = 0; shift < 64; shift += 8) hashed += static_cast<char>(number >> shift);
  };
  add(entries.size());
  for (ParameterEntry& entry : entries) {
    add(entry.name.size());
    hashed += entry.name;
    add(entry.shape.size());
    add(static_cast<uint64_t>(entry.kind));
    entry.offset = layout.size;
    entry.size = 1;
    for (int64_t extent : entry.shape) {
      add(static_cast<uint64_t>(extent));
      entry.size *= static_cast<size_t>(extent);
    }
    layout.size += entry.size;
    if (entry.kind != ParameterKind::kStatistic) layout.trained_size = layout.size;
    if (entry.kind == ParameterKind::kWeight) layout.decayed_size = layout.size;
  }
  layout.entries = std::move(entries);
  layout.hash = Fnv1a(hashed);
  return layout;
}

}  // namespace grapevine::store
