#pragma once

#include <cstdint>

#include "worker/script/exchange_plan.h"

namespace grapevine::script {

// The final loss of a Student for which each worker or process makes the same number of steps, with
// a warm-up to `rate` and a linear decay. Equal arguments give equal results.

// With averaged gradients, as DistributedDataParallel has them.
double LossOfDdp(uint64_t task, double rate, double processes);

struct SimulatedJob {
  ExchangeSettings settings;
  bool rounded = false;   // its weights are handed over in 16 bits
  double copy_steps = 0;  // that a copy of the model takes; with many, it is handed over in parts
  double link_steps = 0;  // that the model takes on a link
  bool extrapolates = true;  // false: without lookahead and prediction
};

// With eight workers, in simulated time. The plan of exchanges, the parts, the stores with their
// lookahead and prediction, and the engines are the production code. The rate gets the package's
// default factor.
double LossOfJob(uint64_t task, double rate, const SimulatedJob& job);

}  // namespace grapevine::script
