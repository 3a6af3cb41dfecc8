#include <cmath>

#include "worker/builtin/backend/cuda/launch.h"
#include "worker/builtin/optimizer/clip.h"
#include "worker/builtin/train/cuda/training_kernels.h"

namespace grapevine::train::cuda {

using backend::BFloat16;
using backend::cuda::AddTo;
using backend::cuda::ForEach;
using backend::cuda::ForEachTeam;
using backend::cuda::kTeam;
using backend::cuda::LargestOfTeam;
using backend::cuda::SumOfTeam;
using backend::cuda::SumRows;
using backend::cuda::SumRowsScratch;
using backend::cuda::Sums;
using backend::cuda::ValueOf;

template <typename T>
void PlaceImages(Stream stream, const ImageBytes& images, const dataset::Placement* placements,
                 const Shape& shape, T* nhwc) {
  ForEach(stream, shape.size(), [=] GRAPEVINE_KERNEL(uint32_t i) {
    const int c = i % shape.c, x = i / shape.c % shape.w, y = i / shape.c / shape.w % shape.h;
    const dataset::Placement at = placements[i / shape.c / shape.w / shape.h];
    const int from_y = y + at.down, from_x = (at.mirror ? shape.w - 1 - x : x) + at.right;
    float value = 0;
    if (from_y >= 0 && from_y < shape.h && from_x >= 0 && from_x < shape.w) {
      const size_t row = (static_cast<size_t>(at.index) * shape.c + c) * shape.h + from_y;
      value = images.pixels[row * shape.w + from_x] * images.factor[c] + images.offset[c];
    }
    nhwc[i] = value;
  });
}

template void PlaceImages(Stream, const ImageBytes&, const dataset::Placement*, const Shape&,
                          float*);
template void PlaceImages(Stream, const ImageBytes&, const dataset::Placement*, const Shape&,
                          BFloat16*);

template <typename T>
void SoftmaxCrossEntropy(Stream stream, const T* logits, const Shape& shape, const int32_t* labels,
                         int all, float* losses, T* gradient) {
  const uint32_t classes = shape.c;
  const float share = 1.0f / static_cast<float>(all);
  ForEachTeam(stream, shape.n, [=] GRAPEVINE_KERNEL(uint32_t sample, uint32_t member) {
    const T* const row = logits + static_cast<size_t>(sample) * classes;
    T* const d = gradient + static_cast<size_t>(sample) * classes;
    float largest = row[0];
    for (uint32_t c = member; c < classes; c += kTeam) {
      if (row[c] > largest) largest = row[c];
    }
    largest = LargestOfTeam(largest);
    float sum = 0;
    for (uint32_t c = member; c < classes; c += kTeam) sum += expf(row[c] - largest);
    sum = SumOfTeam(sum);
    const uint32_t label = labels[sample];
    for (uint32_t c = member; c < classes; c += kTeam) {
      const float probability = expf(row[c] - largest) / sum;
      d[c] = share * (probability - (c == label ? 1.0f : 0.0f));
    }
    if (member == 0) losses[sample] = share * (logf(sum) + largest - row[label]);
  });
}

template void SoftmaxCrossEntropy(Stream, const float*, const Shape&, const int32_t*, int, float*,
                                  float*);
template void SoftmaxCrossEntropy(Stream, const BFloat16*, const Shape&, const int32_t*, int,
                                  float*, BFloat16*);

size_t JudgeScratch() { return SumRowsScratch(1); }

void Sum(Stream stream, const float* values, int size, float* scratch, float* sum) {
  SumRows<1>(
      stream, {size, 1}, scratch,
      [=] GRAPEVINE_KERNEL(uint32_t) {
        return [=](uint32_t i, Sums* sums) { sums->first += values[i]; };
      },
      [=] GRAPEVINE_KERNEL(uint32_t, double total, double) { *sum = static_cast<float>(total); });
}

void Judge(Stream stream, const float* flat, const FlatRanges& ranges, const float* learning_rate,
           const NormLimit& limit, float* scratch, StepVerdict* verdict) {
  using Limit = optimizer::RelativeLimit;
  constexpr float kOverMean = Limit::kOverMean, kHarmlessStep = Limit::kHarmlessStep;
  constexpr float kRising = Limit::kRising, kFalling = Limit::kFalling;
  const size_t trained = ranges.trained;
  const float fixed = limit.max_norm;
  float* const recent = limit.recent_norm;
  const float* const loss = flat + ranges.size;
  SumRows<1>(
      stream, {static_cast<int>(ranges.size), 1}, scratch,
      [=] GRAPEVINE_KERNEL(uint32_t) {
        return [=](uint32_t i, Sums* sums) {
          const float value = flat[i];
          sums->first += value * 0.0f;  // NaN if value is not finite
          if (i < trained) sums->second += value * value;
        };
      },
      [=] GRAPEVINE_KERNEL(uint32_t, double doubt, double squares) {
        verdict->loss = *loss;
        verdict->doubt = static_cast<float>(doubt) + *loss * 0.0f + *learning_rate * 0.0f;
        const auto norm = static_cast<float>(sqrt(squares));
        float most = fixed;
        if (recent != nullptr && verdict->doubt == 0) {
          const float mean = *recent > 0 ? *recent : norm;
          most =
              *learning_rate > 0 ? fmaxf(kOverMean * mean, kHarmlessStep / *learning_rate) : norm;
          const float change = (norm < most ? norm : most) - mean;
          *recent = mean + change / (change > 0 ? kRising : kFalling);
        }
        verdict->gradient_scale = most > 0 && norm > most ? most / norm : 1.0f;
      });
}

void ApplySgd(Stream stream, const SgdOperands& o) {
  ForEach(stream, o.ranges.size, [=] GRAPEVINE_KERNEL(uint32_t i) {
    if (!(o.verdict->doubt == 0)) return;
    float* const weight = o.weights + i;
    if (i >= o.ranges.trained) {
      AddTo(weight, o.statistics_share * (o.flat[i] - ValueOf(weight)));
      return;
    }
    const float decay = i < o.ranges.decayed ? o.weight_decay : 0.0f;
    const float g = o.verdict->gradient_scale * o.flat[i] + decay * ValueOf(weight);
    float step = g;
    if (o.momentum != 0) {
      const float next = o.momentum * o.velocity[i] + g;
      o.velocity[i] = next;
      step = o.nesterov ? g + o.momentum * next : next;
    }
    AddTo(weight, -*o.learning_rate * step);
  });
}

void Clear(Stream stream, float* values, size_t size) {
  ForEach(stream, size, [=] GRAPEVINE_KERNEL(uint32_t i) { values[i] = 0; });
}

}  // namespace grapevine::train::cuda
