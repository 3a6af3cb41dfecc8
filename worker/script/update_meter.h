#pragma once

#include <cstdint>
#include <optional>
#include <vector>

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

// Describes hand-overs to the guard, which compares updates of the whole model. Parts differ too
// much to be compared with each other, so they are added up until they are as large as the model.
// The guard is asked about that sum and about the part alone before each part is merged.
//
// Pure. Thread-compatible.
class UpdateMeter {
 public:
  explicit UpdateMeter(uint32_t chunks) : unmerged_(chunks) {}

  // The script has made these since its last hand-over.
  void Add(const Steps& steps);
  // The update of the whole model, or an estimate of it from a part and the parts before that.
  train::Update Measure(const Part& part, const UpdateNorms& norms) const;
  // An estimate from this part alone, which healthy parts before it cannot lower.
  train::Update MeasureAlone(const Part& part, const UpdateNorms& norms) const;
  // The store has got it, or it was discarded. Returns whether that completes the sum.
  bool Take(const Part& part, const UpdateNorms& norms);

 private:
  struct Sum {
    UpdateNorms norms;
    Steps steps;  // of the chunk that has the most
    size_t chunks = 0;
  };

  Sum With(const Sum& before, const Part& part, const UpdateNorms& norms) const;
  train::Update ForWholeModel(Sum sum) const;

  std::vector<Steps> unmerged_;  // for each chunk
  Sum sum_;
};

}  // namespace grapevine::script
