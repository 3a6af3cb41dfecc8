#pragma once

#include <optional>

#include "operator/coordinator/job_stats.h"

namespace grapevine::web {

// Rounds to four digits, so that tiny changes are not sent to the browser.
double Rounded(double value);

// The accuracy of the result, or else of the latest evaluation, as a fraction.
std::optional<double> AccuracyOf(const coordinator::JobStats& stats);

}  // namespace grapevine::web
