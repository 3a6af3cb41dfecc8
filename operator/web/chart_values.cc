#include "operator/web/chart_values.h"

#include <cmath>

namespace grapevine::web {

double Rounded(double value) {
  if (value == 0 || !std::isfinite(value)) return value;
  const double unit = std::pow(10, 3 - std::floor(std::log10(std::abs(value))));
  return std::round(value * unit) / unit;
}

}  // namespace grapevine::web
