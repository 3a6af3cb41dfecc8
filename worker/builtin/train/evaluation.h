#pragma once

#include <cstdint>
#include <span>
#include <stop_token>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "worker/builtin/dataset/dataset.h"
#include "worker/builtin/nn/model.h"
#include "worker/train/evaluation_result.h"

namespace grapevine::train {

// How an evaluation goes through the samples; `batch_size` is at most the model's.
struct Pass {
  int64_t batch_size = 32;
  int threads = 1;       // that read the samples
  std::stop_token stop;  // checked between batches: Cancelled
};

// Loss and accuracy of `weights`, a flat vector in the model's layout, over the whole test set, in
// inference mode. `weights` must live until the model is given others.
absl::StatusOr<Evaluation> Evaluate(nn::Model& model, const dataset::Dataset& dataset,
                                    std::span<const float> weights, const Pass& pass);

// Like Evaluate, for one slice. InvalidArgument if it is empty or reaches beyond the test set.
absl::StatusOr<SliceSums> EvaluateSlice(nn::Model& model, const dataset::Dataset& dataset,
                                        std::span<const float> weights, const Slice& slice,
                                        const Pass& pass);

// Recalibrate averages the statistics of this many training batches, or of all if there are fewer.
inline constexpr int64_t kRecalibrationBatches = 100;

// Replaces the running normalisation statistics in `weights` by the mean over a fixed choice of
// training batches, without augmentation: the average of the members' statistics is not right for
// the averaged model. Does nothing for a model without statistics.
absl::Status Recalibrate(nn::Model& model, const dataset::Dataset& dataset,
                         std::span<float> weights, const Pass& pass);

}  // namespace grapevine::train
