#include "api/versions.h"

#include <algorithm>
#include <string>

#include "fmt/format.h"

namespace grapevine::api {
namespace {

std::string RangeText(const Versions& versions) {
  if (versions.lowest == versions.highest) return fmt::format("{}", versions.lowest);
  return fmt::format("{} to {}", versions.lowest, versions.highest);
}

}  // namespace

absl::StatusOr<uint32_t> CommonVersion(const Versions& theirs, const Versions& ours) {
  const uint32_t common = std::min(theirs.highest, ours.highest);
  if (common >= std::max(theirs.lowest, ours.lowest)) return common;
  return absl::FailedPreconditionError(
      fmt::format("protocol version {}, this end speaks {}", RangeText(theirs), RangeText(ours)));
}

}  // namespace grapevine::api
