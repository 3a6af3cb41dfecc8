#include <algorithm>
#include <cmath>
#include <cstdint>

#include "worker/builtin/backend/cuda/kernels.h"
#include "worker/builtin/backend/cuda/launch.h"

namespace grapevine::backend::cuda {

// Adjacent elements, read and written at once.
template <typename T, int kWidth>
struct alignas(sizeof(T) * kWidth) Pack {
  T values[kWidth];
};
template <typename T>
constexpr int kWidest = 16 / sizeof(T);

template <int kWidth, typename T>
GRAPEVINE_EVERYWHERE const Pack<T, kWidth>& PackAt(const T* memory, uint32_t pack) {
  return reinterpret_cast<const Pack<T, kWidth>*>(memory)[pack];
}
template <int kWidth, typename T>
GRAPEVINE_EVERYWHERE Pack<T, kWidth>& PackAt(T* memory, uint32_t pack) {
  return reinterpret_cast<Pack<T, kWidth>*>(memory)[pack];
}

struct Element {
  uint32_t n, h, w, c;
};

GRAPEVINE_EVERYWHERE inline Element ElementOf(const Shape& shape, uint32_t nhwc) {
  const uint32_t pixel = nhwc / shape.c, row = pixel / shape.w;
  return {row / shape.h, row % shape.h, pixel % shape.w, nhwc % shape.c};
}
GRAPEVINE_EVERYWHERE inline uint32_t Nhwc(const Shape& shape, const Element& at) {
  return ((at.n * shape.h + at.h) * shape.w + at.w) * shape.c + at.c;
}

// --- copies ---

// As many copies as fit into a kernel's arguments.
struct MoveTable {
  static constexpr uint32_t kMost = 120;
  struct Entry {
    const void* from;
    void* to;
    uint32_t begin;  // the first thread
    uint32_t channels, pixels;
    Move::Kind kind;
  };
  Entry entries[kMost];
  uint32_t count;
};

GRAPEVINE_EVERYWHERE inline const MoveTable::Entry& EntryOf(const MoveTable& table,
                                                            uint32_t thread) {
  uint32_t found = 0;
  for (uint32_t step = 64; step > 0; step /= 2) {
    const uint32_t next = found + step;
    if (next < table.count && table.entries[next].begin <= thread) found = next;
  }
  return table.entries[found];
}

template <typename T>
GRAPEVINE_EVERYWHERE void CopyElement(const MoveTable::Entry& move, uint32_t i) {
  const uint32_t c = i % move.channels, row = i / move.channels;
  const uint32_t n = row / move.pixels, pixel = row % move.pixels;
  const uint32_t plain = (n * move.channels + c) * move.pixels + pixel;
  switch (move.kind) {
    case Move::Kind::kPlainToNhwc:
      static_cast<T*>(move.to)[i] = static_cast<const float*>(move.from)[plain];
      return;
    case Move::Kind::kNhwcToPlain:
      static_cast<float*>(move.to)[plain] = static_cast<const T*>(move.from)[i];
      return;
    case Move::Kind::kPlainToPlain:
      static_cast<float*>(move.to)[i] = static_cast<const float*>(move.from)[i];
      return;
  }
}

template <typename T>
void Copy(Stream stream, std::span<const Move> moves) {
  while (!moves.empty()) {
    MoveTable table{};
    uint32_t threads = 0;
    for (const Move& move : moves.first(std::min<size_t>(moves.size(), MoveTable::kMost))) {
      const Shape& shape = move.shape;
      table.entries[table.count++] = {.from = move.from,
                                      .to = move.to,
                                      .begin = threads,
                                      .channels = static_cast<uint32_t>(shape.c),
                                      .pixels = static_cast<uint32_t>(shape.h * shape.w),
                                      .kind = move.kind};
      threads += shape.size();
    }
    ForEach(stream, threads, [=] GRAPEVINE_KERNEL(uint32_t i) {
      const MoveTable::Entry& move = EntryOf(table, i);
      CopyElement<T>(move, i - move.begin);
    });
    moves = moves.subspan(table.count);
  }
}

// --- element by element ---

// One pack of (y > 0) · (g + second). Reads all of them before it uses one, so that a thread waits
// for memory once.
template <int kWidth, typename T>
GRAPEVINE_EVERYWHERE Pack<T, kWidth> Combined(const T* g, const T* second, const T* y,
                                              uint32_t pack) {
  Pack<T, kWidth> sum = PackAt<kWidth>(g, pack), more{}, output{};
  if (second != nullptr) more = PackAt<kWidth>(second, pack);
  if (y != nullptr) output = PackAt<kWidth>(y, pack);
  const bool all = y == nullptr;
  for (int k = 0; k < kWidth; ++k) {
    const float value = sum.values[k] + more.values[k];
    sum.values[k] = (all | (output.values[k] > 0.0f)) ? value : 0.0f;
  }
  return sum;
}

template <int kWidth, typename T>
void CombineGradientsBy(Stream stream, T* g, const T* second, const T* y, size_t size) {
  ForEach(stream, size / kWidth, [=] GRAPEVINE_KERNEL(uint32_t pack) {
    PackAt<kWidth>(g, pack) = Combined<kWidth>(g, second, y, pack);
  });
}

template <typename T>
void CombineGradients(Stream stream, T* g, const T* second, const T* y, size_t size) {
  size % kWidest<T> == 0 ? CombineGradientsBy<kWidest<T>>(stream, g, second, y, size)
                         : CombineGradientsBy<1>(stream, g, second, y, size);
}

template <typename T>
void AddBias(Stream stream, const T* bias, const Shape& shape, bool relu, T* y) {
  ForEach(stream, shape.size(), [=] GRAPEVINE_KERNEL(uint32_t i) {
    float value = y[i];
    if (bias != nullptr) value += bias[i % shape.c];
    y[i] = relu && !(value > 0) ? 0.0f : value;
  });
}

// --- sums over samples and pixels ---

size_t SumScratch(int channels) { return SumRowsScratch(channels); }

template <typename T>
void SumPerChannel(Stream stream, const T* x, const Shape& shape, float* scratch, float* sums) {
  const uint32_t channels = shape.c;
  SumRows<1>(
      stream, shape, scratch,
      [=] GRAPEVINE_KERNEL(uint32_t channel) {
        return [=](uint32_t row, Sums* partial) { partial->first += x[row * channels + channel]; };
      },
      [=] GRAPEVINE_KERNEL(uint32_t channel, double sum, double) {
        sums[channel] = static_cast<float>(sum);
      });
}

// --- normalisation ---

// Mean and variance in one pass. One of the values is subtracted first, since a large mean would
// cost the sum of squares its precision.
template <int kWidth, typename T>
void MeasureBatchBy(Stream stream, const T* x, const Shape& shape, float epsilon, float* scratch,
                    const Channels& channels) {
  const uint32_t packs = shape.c / kWidth;
  const double rows = static_cast<double>(shape.size() / shape.c);
  SumRows<kWidth>(
      stream, shape, scratch,
      [=] GRAPEVINE_KERNEL(uint32_t pack) {
        const Pack<T, kWidth> centre = PackAt<kWidth>(x, pack);
        return [=](uint32_t row, Sums* sums) {
          const Pack<T, kWidth> values = PackAt<kWidth>(x, row * packs + pack);
          for (int k = 0; k < kWidth; ++k) {
            const float offset = values.values[k] - centre.values[k];
            sums[k].first += offset;
            sums[k].second += offset * offset;
          }
        };
      },
      [=] GRAPEVINE_KERNEL(uint32_t c, double sum, double squares) {
        const double offset = sum / rows;
        const double variance = squares / rows - offset * offset;
        channels.mean[c] = static_cast<float>(x[c] + offset);
        channels.variance[c] = variance > 0 ? static_cast<float>(variance) : 0.0f;
        channels.population_variance[c] =
            static_cast<float>(channels.variance[c] * rows / (rows - 1));
        channels.factor[c] = channels.scale[c] / sqrtf(channels.variance[c] + epsilon);
      });
}

template <typename T>
void MeasureBatch(Stream stream, const T* x, const Shape& shape, float epsilon, float* scratch,
                  const Channels& channels) {
  shape.c % kWidest<T> == 0
      ? MeasureBatchBy<kWidest<T>>(stream, x, shape, epsilon, scratch, channels)
      : MeasureBatchBy<1>(stream, x, shape, epsilon, scratch, channels);
}

void UseRunningVariance(Stream stream, int count, float epsilon, const Channels& channels) {
  ForEach(stream, count, [=] GRAPEVINE_KERNEL(uint32_t c) {
    const float variance = channels.running_variance[c];
    channels.factor[c] = channels.scale[c] / sqrtf((variance > 0 ? variance : 0) + epsilon);
  });
}

// Threads that share the rows of one pack. Each reads the per-channel numbers once for up to eight
// rows, as long as there are enough threads to keep a GPU busy.
constexpr uint32_t SharersOf(uint32_t rows, uint32_t packs) {
  constexpr uint32_t kRowsEach = 8, kEnough = 1 << 17;
  return std::min(rows, std::max(DivideUp(rows, kRowsEach), kEnough / packs));
}

template <int kWidth, typename T>
void NormaliseBy(Stream stream, const NormaliseOperands<T>& operands, const Shape& shape,
                 const float* mean, const Channels& channels) {
  const uint32_t packs = shape.c / kWidth, rows = shape.size() / shape.c;
  const uint32_t sharers = SharersOf(rows, packs);
  ForEach(stream, sharers * packs, [=] GRAPEVINE_KERNEL(uint32_t i) {
    const uint32_t pack = i % packs;
    float means[kWidth], factors[kWidth], shifts[kWidth];
    for (int k = 0; k < kWidth; ++k) {
      means[k] = mean[pack * kWidth + k];
      factors[k] = channels.factor[pack * kWidth + k];
      shifts[k] = channels.shift[pack * kWidth + k];
    }
    for (uint32_t row = i / packs; row < rows; row += sharers) {
      const uint32_t at = row * packs + pack;
      const Pack<T, kWidth> x = PackAt<kWidth>(operands.x, at);
      Pack<T, kWidth> residual{};
      if (operands.residual != nullptr) residual = PackAt<kWidth>(operands.residual, at);
      Pack<T, kWidth> y;
      for (int k = 0; k < kWidth; ++k) {
        const float value = (x.values[k] - means[k]) * factors[k] + shifts[k] + residual.values[k];
        y.values[k] = operands.relu && !(value > 0) ? 0.0f : value;
      }
      PackAt<kWidth>(operands.y, at) = y;
    }
  });
}

template <typename T>
void Normalise(Stream stream, const NormaliseOperands<T>& operands, const Shape& shape,
               const float* mean, const Channels& channels) {
  shape.c % kWidest<T> == 0 ? NormaliseBy<kWidest<T>>(stream, operands, shape, mean, channels)
                            : NormaliseBy<1>(stream, operands, shape, mean, channels);
}

// Whether max(0, ·) let the normalised value of each element through, judged as NormaliseBy does.
template <int kWidth, typename T>
struct Mask {
  float means[kWidth], factors[kWidth], shifts[kWidth];

  GRAPEVINE_EVERYWHERE Mask(const Channels& channels, uint32_t pack) {
    for (int k = 0; k < kWidth; ++k) {
      means[k] = channels.mean[pack * kWidth + k];
      factors[k] = channels.factor[pack * kWidth + k];
      shifts[k] = channels.shift[pack * kWidth + k];
    }
  }
  GRAPEVINE_EVERYWHERE bool Has(const Pack<T, kWidth>& x, int k) const {
    return (x.values[k] - means[k]) * factors[k] + shifts[k] > 0;
  }
};

// The line is factor · (g − mean(g) − x̂ · mean(g · x̂)) with x̂ = (x − mean) / deviation.
template <int kWidth, bool kMasked, bool kCombines, typename T>
void DifferentiateBy(Stream stream, const GradientOperands<T>& operands, const Shape& shape,
                     float epsilon, float* scratch, const Channels& channels) {
  const uint32_t packs = shape.c / kWidth;
  const double rows = static_cast<double>(shape.size() / shape.c);
  SumRows<kWidth>(
      stream, shape, scratch,
      [=] GRAPEVINE_KERNEL(uint32_t pack) {
        const Mask<kWidth, T> mask(channels, pack);
        return [=](uint32_t row, Sums* sums) {
          const uint32_t at = row * packs + pack;
          const Pack<T, kWidth> x = PackAt<kWidth>(operands.x, at);
          Pack<T, kWidth> g = PackAt<kWidth>(operands.g, at);
          if constexpr (kCombines) {
            g = Combined<kWidth, T>(operands.g, operands.second, operands.y, at);
            PackAt<kWidth>(operands.g, at) = g;
          }
          for (int k = 0; k < kWidth; ++k) {
            const float gradient = !kMasked || mask.Has(x, k) ? float{g.values[k]} : 0.0f;
            sums[k].first += gradient;
            sums[k].second += gradient * (x.values[k] - mask.means[k]);
          }
        };
      },
      [=] GRAPEVINE_KERNEL(uint32_t c, double sum, double sum_offset) {
        const double inverse = 1 / sqrt(static_cast<double>(channels.variance[c]) + epsilon);
        const double sum_normalised = sum_offset * inverse;
        const double factor = channels.factor[c];
        channels.shift_gradient[c] = static_cast<float>(sum);
        channels.scale_gradient[c] = static_cast<float>(sum_normalised);
        channels.slope[c] = static_cast<float>(-factor * inverse * sum_normalised / rows);
        channels.offset[c] = static_cast<float>(-factor * sum / rows);
      });
}

template <typename T>
void DifferentiateNormalisation(Stream stream, const GradientOperands<T>& operands,
                                const Shape& shape, float epsilon, float* scratch,
                                const Channels& channels) {
  const auto differentiate = [&]<bool kMasked, bool kCombines>() {
    shape.c % kWidest<T> == 0 ? DifferentiateBy<kWidest<T>, kMasked, kCombines>(
                                    stream, operands, shape, epsilon, scratch, channels)
                              : DifferentiateBy<1, kMasked, kCombines>(stream, operands, shape,
                                                                       epsilon, scratch, channels);
  };
  const bool combines = operands.second != nullptr || operands.y != nullptr;
  if (operands.masked) {
    combines ? differentiate.template operator()<true, true>()
             : differentiate.template operator()<true, false>();
  } else {
    combines ? differentiate.template operator()<false, true>()
             : differentiate.template operator()<false, false>();
  }
}

template <int kWidth, bool kMasked, typename T>
void InputGradientBy(Stream stream, const GradientOperands<T>& operands, const Shape& shape,
                     const Channels& channels, T* dx) {
  const uint32_t packs = shape.c / kWidth, rows = shape.size() / shape.c;
  const uint32_t sharers = SharersOf(rows, packs);
  ForEach(stream, sharers * packs, [=] GRAPEVINE_KERNEL(uint32_t i) {
    const uint32_t pack = i % packs;
    const Mask<kWidth, T> mask(channels, pack);
    float slopes[kWidth], offsets[kWidth];
    for (int k = 0; k < kWidth; ++k) {
      slopes[k] = channels.slope[pack * kWidth + k];
      offsets[k] = channels.offset[pack * kWidth + k];
    }
    for (uint32_t row = i / packs; row < rows; row += sharers) {
      const uint32_t at = row * packs + pack;
      const Pack<T, kWidth> g = PackAt<kWidth>(operands.g, at);
      const Pack<T, kWidth> x = PackAt<kWidth>(operands.x, at);
      Pack<T, kWidth> result;
      for (int k = 0; k < kWidth; ++k) {
        const float gradient = !kMasked || mask.Has(x, k) ? float{g.values[k]} : 0.0f;
        result.values[k] =
            gradient * mask.factors[k] + (x.values[k] - mask.means[k]) * slopes[k] + offsets[k];
      }
      PackAt<kWidth>(dx, at) = result;
    }
  });
}

template <typename T>
void NormalisationInputGradient(Stream stream, const GradientOperands<T>& operands,
                                const Shape& shape, const Channels& channels, T* dx) {
  const auto differentiate = [&]<bool kMasked>() {
    shape.c % kWidest<T> == 0
        ? InputGradientBy<kWidest<T>, kMasked>(stream, operands, shape, channels, dx)
        : InputGradientBy<1, kMasked>(stream, operands, shape, channels, dx);
  };
  operands.masked ? differentiate.template operator()<true>()
                  : differentiate.template operator()<false>();
}

// --- pooling and shortcuts ---

// What a window covers of rows or columns.
struct Range {
  uint32_t begin, end;
};
GRAPEVINE_EVERYWHERE inline Range Covered(uint32_t window, uint32_t stride, uint32_t padding,
                                          uint32_t kernel, uint32_t extent) {
  const uint32_t begin = window * stride, end = begin + kernel;  // from where the padding begins
  return {begin > padding ? begin - padding : 0, end - padding < extent ? end - padding : extent};
}
GRAPEVINE_EVERYWHERE inline Range RowsOf(const Windows& windows, uint32_t h) {
  return Covered(h, windows.stride, windows.padding, windows.rows, windows.x.h);
}
GRAPEVINE_EVERYWHERE inline Range ColumnsOf(const Windows& windows, uint32_t w) {
  return Covered(w, windows.stride, windows.padding, windows.columns, windows.x.w);
}

template <int kWidth, typename T>
void PoolBy(Stream stream, const Windows& windows, const T* x, T* y) {
  ForEach(stream, windows.y.size() / kWidth, [=] GRAPEVINE_KERNEL(uint32_t pack) {
    const Element at = ElementOf(windows.y, pack * kWidth);
    const Range rows = RowsOf(windows, at.h), columns = ColumnsOf(windows, at.w);
    Pack<T, kWidth> result =
        PackAt<kWidth>(x, Nhwc(windows.x, {at.n, rows.begin, columns.begin, at.c}) / kWidth);
    float sums[kWidth] = {};
    for (uint32_t h = rows.begin; h < rows.end; ++h) {
      for (uint32_t w = columns.begin; w < columns.end; ++w) {
        const Pack<T, kWidth> values =
            PackAt<kWidth>(x, Nhwc(windows.x, {at.n, h, w, at.c}) / kWidth);
        for (int k = 0; k < kWidth; ++k) {
          if (values.values[k] > result.values[k]) result.values[k] = values.values[k];
          sums[k] += values.values[k];
        }
      }
    }
    if (!windows.max) {
      const auto area = static_cast<float>(windows.rows * windows.columns);
      for (int k = 0; k < kWidth; ++k) result.values[k] = sums[k] / area;
    }
    PackAt<kWidth>(y, pack) = result;
  });
}

template <typename T>
void Pool(Stream stream, const Windows& windows, const T* x, T* y) {
  windows.x.c % kWidest<T> == 0 ? PoolBy<kWidest<T>>(stream, windows, x, y)
                                : PoolBy<1>(stream, windows, x, y);
}

// Keeps the part of a window's gradient that belongs to the pack `at`: the channels in which it is
// the first of the window with the maximum.
template <int kWidth, typename T>
GRAPEVINE_EVERYWHERE void KeepFirstMaxima(const Windows& windows, const Element& window, const T* x,
                                          const Element& at, const Pack<T, kWidth>& maxima,
                                          Pack<T, kWidth>& gradient) {
  const Range rows = RowsOf(windows, window.h), columns = ColumnsOf(windows, window.w);
  const Pack<T, kWidth> own = PackAt<kWidth>(x, Nhwc(windows.x, at) / kWidth);
  for (int k = 0; k < kWidth; ++k) {
    if (own.values[k] != maxima.values[k]) gradient.values[k] = 0.0f;
  }
  for (uint32_t h = rows.begin; h <= at.h; ++h) {
    const uint32_t end = h < at.h ? columns.end : at.w;
    for (uint32_t w = columns.begin; w < end; ++w) {
      const Pack<T, kWidth> earlier =
          PackAt<kWidth>(x, Nhwc(windows.x, {at.n, h, w, at.c}) / kWidth);
      for (int k = 0; k < kWidth; ++k) {
        if (earlier.values[k] == maxima.values[k]) gradient.values[k] = 0.0f;
      }
    }
  }
}

// The first window that covers the position, counted from where the padding begins: windows begin
// at multiples of the stride.
GRAPEVINE_EVERYWHERE inline uint32_t FirstWindow(uint32_t position, uint32_t kernel,
                                                 uint32_t stride) {
  return position < kernel ? 0 : (position - kernel) / stride + 1;
}

template <int kWidth, typename T>
void PoolGradientBy(Stream stream, const Windows& windows, const T* x, const T* y, const T* dy,
                    T* dx) {
  ForEach(stream, windows.x.size() / kWidth, [=] GRAPEVINE_KERNEL(uint32_t pack) {
    const Element at = ElementOf(windows.x, pack * kWidth);
    const uint32_t stride = windows.stride;
    const uint32_t row = at.h + windows.padding, column = at.w + windows.padding;
    float sums[kWidth] = {};
    for (uint32_t h = FirstWindow(row, windows.rows, stride);
         h < static_cast<uint32_t>(windows.y.h) && h * stride <= row; ++h) {
      for (uint32_t w = FirstWindow(column, windows.columns, stride);
           w < static_cast<uint32_t>(windows.y.w) && w * stride <= column; ++w) {
        const Element window{at.n, h, w, at.c};
        const uint32_t in_y = Nhwc(windows.y, window) / kWidth;
        Pack<T, kWidth> gradient = PackAt<kWidth>(dy, in_y);
        if (windows.max) {
          KeepFirstMaxima<kWidth>(windows, window, x, at, PackAt<kWidth>(y, in_y), gradient);
        }
        for (int k = 0; k < kWidth; ++k) sums[k] += gradient.values[k];
      }
    }
    const float share =
        windows.max ? 1.0f : 1.0f / static_cast<float>(windows.rows * windows.columns);
    Pack<T, kWidth> result;
    for (int k = 0; k < kWidth; ++k) result.values[k] = sums[k] * share;
    PackAt<kWidth>(dx, pack) = result;
  });
}

template <typename T>
void PoolGradient(Stream stream, const Windows& windows, const T* x, const T* y, const T* dy,
                  T* dx) {
  windows.x.c % kWidest<T> == 0 ? PoolGradientBy<kWidest<T>>(stream, windows, x, y, dy, dx)
                                : PoolGradientBy<1>(stream, windows, x, y, dy, dx);
}

template <typename T>
void Subsample(Stream stream, const T* x, const Shape& x_shape, int stride, const Shape& y_shape,
               T* y) {
  const uint32_t before = (y_shape.c - x_shape.c) / 2, channels = x_shape.c;
  ForEach(stream, y_shape.size(), [=] GRAPEVINE_KERNEL(uint32_t i) {
    const Element at = ElementOf(y_shape, i);
    const uint32_t c = at.c - before;  // wraps around below zero
    if (c < channels) {
      y[i] = x[Nhwc(x_shape, {at.n, at.h * stride, at.w * stride, c})];
    } else {
      y[i] = 0.0f;
    }
  });
}

template <typename T>
void SubsampleGradient(Stream stream, const T* dy, const Shape& y_shape, int stride,
                       const Shape& x_shape, T* dx) {
  const uint32_t before = (y_shape.c - x_shape.c) / 2;
  ForEach(stream, x_shape.size(), [=] GRAPEVINE_KERNEL(uint32_t i) {
    const Element at = ElementOf(x_shape, i);
    if (at.h % stride == 0 && at.w % stride == 0) {
      dx[i] = dy[Nhwc(y_shape, {at.n, at.h / stride, at.w / stride, before + at.c})];
    } else {
      dx[i] = 0.0f;
    }
  });
}

// --- for both elements ---

#define GRAPEVINE_KERNELS_FOR(T)                                                              \
  template void Copy<T>(Stream, std::span<const Move>);                                       \
  template void CombineGradients(Stream, T*, const T*, const T*, size_t);                     \
  template void AddBias(Stream, const T*, const Shape&, bool, T*);                            \
  template void SumPerChannel(Stream, const T*, const Shape&, float*, float*);                \
  template void MeasureBatch(Stream, const T*, const Shape&, float, float*, const Channels&); \
  template void Normalise(Stream, const NormaliseOperands<T>&, const Shape&, const float*,    \
                          const Channels&);                                                   \
  template void DifferentiateNormalisation(Stream, const GradientOperands<T>&, const Shape&,  \
                                           float, float*, const Channels&);                   \
  template void NormalisationInputGradient(Stream, const GradientOperands<T>&, const Shape&,  \
                                           const Channels&, T*);                              \
  template void Pool(Stream, const Windows&, const T*, T*);                                   \
  template void PoolGradient(Stream, const Windows&, const T*, const T*, const T*, T*);       \
  template void Subsample(Stream, const T*, const Shape&, int, const Shape&, T*);             \
  template void SubsampleGradient(Stream, const T*, const Shape&, int, const Shape&, T*)

GRAPEVINE_KERNELS_FOR(float);
GRAPEVINE_KERNELS_FOR(BFloat16);

}  // namespace grapevine::backend::cuda
