#pragma once

#include <cstdint>

#include "worker/script/exchange_plan.h"

namespace grapevine::script {

// The final loss of a Student for which each worker or process makes the same number of steps, with
// a warm-up to `rate` and a linear decay. Equal arguments give equal results.

// With averaged gradients, as DistributedDataParallel has them.
double LossOfDdp(uint64_t task, double rate, double processes);

// With eight workers on fast links, in simulated time. The plan of exchanges, the merges, the
// lookahead and the engines are the production code. The rate gets the package's default factor.
double LossOfJob(uint64_t task, double rate, const ExchangeSettings& settings);

}  // namespace grapevine::script
