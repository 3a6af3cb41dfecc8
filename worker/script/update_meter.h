#pragma once

#include <cstdint>
#include <optional>

#include "worker/script/merge.h"
#include "worker/train/update_guard.h"

namespace grapevine::script {

// What the script says of its steps: see python/grapevine/_optimizers/measures.py.
struct Steps {
  int64_t count = 0;
  double rate = 0;               // the sum of their learning rates
  double decay = 0;              // the share of the weights that weight decay has taken
  double bound = 0;              // a length that their optimiser can reach with any gradients
  std::optional<double> length;  // an estimate, without what the script has changed between them

  void Add(const Steps& later);
};

// As the guard judges it.
train::Update UpdateOf(const UpdateNorms& norms, const Steps& steps);

}  // namespace grapevine::script
