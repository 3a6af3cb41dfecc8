#include "operator/web/history.h"

#include <cmath>
#include <limits>

#include "operator/web/chart_values.h"

namespace grapevine::web {
namespace {

constexpr double kUnknown = std::numeric_limits<double>::quiet_NaN();
constexpr double kIntegerLimit = 1e15;  // the distance in a diverged job may not fit in an integer

}  // namespace

bool History::Takes(double seconds) const {
  // A caller that asks once per interval may be slightly early.
  return points_.empty() || seconds > points_.back()[0] + 0.75 * interval_;
}

void History::Add(double seconds, const coordinator::JobStats& stats) {
  if (points_.size() == kMostPoints) {
    for (size_t i = 0; i < kMostPoints / 2; ++i) points_[i] = points_[2 * i];
    points_.resize(kMostPoints / 2);
    interval_ *= 2;
  }
  points_.push_back({std::round(seconds * 100) / 100,
                     Rounded(stats.samples_per_second.value_or(kUnknown)),
                     Rounded(stats.consensus_distance.value_or(kUnknown)),
                     static_cast<double>(stats.graph_members), static_cast<double>(stats.joined),
                     static_cast<double>(stats.left), static_cast<double>(stats.lost)});
}

nlohmann::json History::Columns() const {
  nlohmann::json columns;
  for (size_t i = 0; i < std::size(kColumns); ++i) {
    nlohmann::json& column = columns[kColumns[i]] = nlohmann::json::array();
    for (const Point& point : points_) {
      const double value = point[i];
      if (!std::isfinite(value)) {
        column.push_back(nullptr);
      } else if (value == std::floor(value) && std::abs(value) < kIntegerLimit) {
        column.push_back(static_cast<int64_t>(value));  // shorter
      } else {
        column.push_back(value);
      }
    }
  }
  return columns;
}

}  // namespace grapevine::web
