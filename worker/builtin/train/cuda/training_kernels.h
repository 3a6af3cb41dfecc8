#pragma once

#include <cstddef>
#include <cstdint>

#include "worker/builtin/backend/cuda/device.h"
#include "worker/builtin/dataset/placement.h"

// The kernels of a training step outside the network; those of the network are in
// backend/cuda/kernels.h.
namespace grapevine::train::cuda {

using backend::Shape;
using backend::cuda::Stream;

// The images of a dataset::ImageTable, in GPU memory.
struct ImageBytes {
  const uint8_t* pixels = nullptr;
  const float *factor = nullptr, *offset = nullptr;  // by channel
};

// Writes image n of `nhwc` as placements[n] says.
template <typename T>
void PlaceImages(Stream stream, const ImageBytes& images, const dataset::Placement* placements,
                 const Shape& shape, T* nhwc);

// The outcome of a step, in GPU memory.
struct StepVerdict {
  float loss;   // mean over the samples
  float doubt;  // NaN if loss, gradient, statistics or learning rate are not finite; else 0
  float gradient_scale;  // 1, or less if the gradient is too long
};

// How long a gradient may be.
struct NormLimit {
  float max_norm = 0;            // see optimizer::ClipToNorm; 0: no limit
  float* recent_norm = nullptr;  // in GPU memory, 0 at first; set: see optimizer::RelativeLimit
};

// Like nn::SoftmaxCrossEntropy, for shape.n of the `all` samples in a batch, with shape.c classes:
// what each adds to the mean loss over all, and the gradient of that.
template <typename T>
void SoftmaxCrossEntropy(Stream stream, const T* logits, const Shape& shape, const int32_t* labels,
                         int all, float* losses, T* gradient);

// The flat vector of a model, as store::ParameterLayout divides it.
struct FlatRanges {
  size_t decayed = 0, trained = 0, size = 0;
};

// The scratch of Sum and Judge has JudgeScratch() floats.
size_t JudgeScratch();
void Sum(Stream stream, const float* values, int size, float* scratch, float* sum);
// `flat` holds the gradients, then the batch's statistics, then its loss.
void Judge(Stream stream, const float* flat, const FlatRanges& ranges, const float* learning_rate,
           const NormLimit& limit, float* scratch, StepVerdict* verdict);

void Clear(Stream stream, float* values, size_t size);

// One step of SGD as in optimizer::SgdUpdate, with the gradient scaled as the verdict says, and of
// the running statistics as in SgdStep. Does nothing if the verdict is in doubt. Others
// may add to the weights meanwhile.
struct SgdOperands {
  const float* flat = nullptr;
  const StepVerdict* verdict = nullptr;
  const float* learning_rate = nullptr;
  float* weights = nullptr;
  float* velocity = nullptr;
  FlatRanges ranges;
  float momentum = 0;
  float weight_decay = 0;
  bool nesterov = true;
  float statistics_share = 0;
};
void ApplySgd(Stream stream, const SgdOperands& operands);

}  // namespace grapevine::train::cuda
