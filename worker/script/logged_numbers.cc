#include "worker/script/logged_numbers.h"

#include <cmath>
#include <utility>

#include "api/curve_limits.h"
#include "api/object_fields.h"
#include "fmt/format.h"
#include "nlohmann/json.hpp"

namespace grapevine::script {

bool LoggedNumbers::Note(const nlohmann::json& message) {
  MutexLock lock(mutex_);
  if (message.contains("logged_before")) {
    unsent_.complete_before = api::Integer(message, "logged_before");
  }
  if (api::Text(message, "kind") != "numbers") return false;
  const std::string name = api::Text(message, "name");
  const bool fits = !name.empty() && name.size() <= api::kLongestCurveName;
  if (fits && names_.size() < api::kMostLoggedCurves) names_.insert(name);
  if (!names_.contains(name)) return has_left_out_ = true;
  for (const nlohmann::json& point : api::Child(message, "points")) {
    if (unsent_.numbers.size() == api::kMostUnsentPoints) break;
    if (!point.is_array() || point.size() != 2 || !point[0].is_number_integer()) continue;
    const double value = point[1].is_number() ? point[1].get<double>() : std::nan("");
    unsent_.numbers.push_back({name, point[0].get<int64_t>(), value});
  }
  return true;
}

LoggedNumbers::Taken LoggedNumbers::Take() {
  MutexLock lock(mutex_);
  return {std::exchange(unsent_.numbers, {}), unsent_.complete_before};
}

std::string LoggedNumbers::warning() const {
  MutexLock lock(mutex_);
  if (!has_left_out_) return "";
  return fmt::format(
      "a job keeps {} curves, with names of 1 to {} bytes; other numbers that are logged are left "
      "out",
      api::kMostLoggedCurves, api::kLongestCurveName);
}

bool LoggedNumbers::is_half_full() const {
  MutexLock lock(mutex_);
  return 2 * unsent_.numbers.size() >= api::kMostUnsentPoints;
}

}  // namespace grapevine::script
