#include "operator/web/chart_values.h"

#include <cmath>

#include "operator/coordinator/last_evaluation.h"

namespace grapevine::web {

double Rounded(double value) {
  if (value == 0 || !std::isfinite(value)) return value;
  const double unit = std::pow(10, 3 - std::floor(std::log10(std::abs(value))));
  return std::round(value * unit) / unit;
}

std::optional<double> AccuracyOf(const coordinator::JobStats& stats) {
  const coordinator::Evaluation* last = LastEvaluation(stats);
  return last == nullptr ? std::nullopt : std::optional(last->accuracy);
}

}  // namespace grapevine::web
