#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

namespace grapevine::script {

// How often a script exchanges, from what exchanges cost. The aim is the time to a given loss:
// workers learn much less from their steps if exchanges are rare or late, so these may take 15 % of
// the training time, and 10 % to 20 % for a model that is handed over in parts. Pure functions; the
// structs are thread-compatible.

// Recent measurements, in seconds. 0: not measured yet. Those of hand-overs are for the whole
// model.
struct ExchangeCosts {
  double step = 0;          // of the script, without hand-overs
  double copy = 0;          // for which a hand-over stops the script: weights out, changes in
  double merge = 0;         // for which this process works on a hand-over
  double merge_cpu = 0;     // the processor time of that
  double exchange = 0;      // from its offer to its end
  double exchange_cpu = 0;  // the processor time of that, at this end
  double idle_cores = 0;    // not seconds; see IdleCores
  double exchanged = 1;     // not seconds: the share of the model in an exchange
  double model_cpu = 0;     // exchange_cpu for the whole model
  double fixed_copy = 0;    // what a part costs beyond its share of `copy`
  size_t elements = 0;      // of the model
};

// What the script or its job has set.
struct ExchangeSettings {
  std::optional<int64_t> every;     // steps from one exchange to the next
  std::optional<int32_t> per_step;  // exchanges of an active member each time
};

// The job's settings together with the script's own `every`, which is 0 if it has none. The job's
// value counts, except for 1: stored jobs have that to mean "as the script says".
ExchangeSettings CombineSettings(ExchangeSettings job, int64_t script_every);

struct ExchangePlan {
  int64_t every = 1;             // steps from one hand-over to the next
  int64_t exchange_after = 0;    // steps; no exchange follows the hand-overs in between
  double wait = 0;               // for how long it waits for the changes after a hand-over, at most
  double hold = 0;               // for how long this process awaits exchanges before it hands back
  double step = 0;               // see gossip::HandedOver
  std::optional<int> exchanges;  // the same
  bool asks = true;              // the same
  double part = 1;               // the share of the model in a hand-over
};

// `members`: of the job, with this one.
ExchangePlan PlanExchanges(const ExchangeCosts& costs, const ExchangeSettings& settings,
                           uint32_t members);

// The fewest steps between exchanges that these costs allow.
double LeastStepsApart(const ExchangeCosts& costs);

// For a user whose exchanges are `steps` apart although nothing is set: the bottleneck, and what
// would help. `late`: the steps from a hand-over until its changes reach the script.
std::string ExplainRareExchanges(const ExchangeCosts& costs, double steps, double late);

}  // namespace grapevine::script
