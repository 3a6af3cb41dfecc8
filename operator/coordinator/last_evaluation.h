#pragma once

#include "operator/coordinator/job_stats.h"

namespace grapevine::coordinator {

// The job's result; before there is one, the latest evaluation. Null if there is neither.
inline const Evaluation* LastEvaluation(const JobStats& stats) {
  if (stats.result) return &*stats.result;
  return stats.evaluations.empty() ? nullptr : &stats.evaluations.back();
}

}  // namespace grapevine::coordinator
