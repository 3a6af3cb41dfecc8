#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "worker/gossip/fresh_parts.h"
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
// A part has the steps of many hand-overs, among which a single large step would not stand out. So
// the estimated lengths of each hand-over's steps are compared with each other too. If some are
// large, the measured update of the whole model is attributed to those steps.
//
// Pure. Thread-compatible.
class UpdateMeter {
 public:
  explicit UpdateMeter(uint32_t chunks) : unmerged_(chunks) {}

  // The script has made these since its last hand-over.
  void Add(const Steps& steps);
  // While this holds, no part may be merged. It ends when the whole model is taken.
  bool has_large_steps() const { return large_.rate > 0; }
  // The update was as usual, so such estimates are no longer large. They come from a sample of the
  // weights, which may be rows of an embedding that few batches use.
  void AcceptLargeSteps();
  // The update of the whole model, or an estimate of it from a part and the parts before that.
  train::Update Measure(const gossip::ModelPart& part, const UpdateNorms& norms) const;
  // An estimate from this part alone, which healthy parts before it cannot lower.
  train::Update MeasureAlone(const gossip::ModelPart& part, const UpdateNorms& norms) const;
  // The store has got it, or it was discarded. Returns whether that completes the sum.
  bool Take(const gossip::ModelPart& part, const UpdateNorms& norms);

 private:
  struct Sum {
    UpdateNorms norms;
    Steps steps;  // of the chunk that has the most
    size_t chunks = 0;
  };

  Sum With(const Sum& before, const gossip::ModelPart& part, const UpdateNorms& norms) const;
  train::Update ForWholeModel(Sum sum) const;

  std::vector<Steps> unmerged_;  // for each chunk
  Sum sum_;
  std::optional<train::UpdateGuard> step_guard_;  // from the first part on
  Steps large_;
  double harmless_size_ = 0;  // of an estimate: its length divided by its rate
};

}  // namespace grapevine::script
