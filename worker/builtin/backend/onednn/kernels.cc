#include "worker/builtin/backend/onednn/kernels.h"

#include <algorithm>
#include <cstdint>
#include <cstring>

#include "base/cpu.h"
#include "worker/builtin/backend/element.h"
#include "worker/builtin/backend/onednn/lanes.h"

namespace grapevine::backend::onednn {
namespace {

// Runs `body`, whose operator() must be always_inline, compiled for this processor.
#if defined(__x86_64__)
template <typename Body>
__attribute__((target("avx2,fma"), noinline)) void RunAvx2(const Body body) {
  body();
}
#endif

template <typename Body>
void Run(const Body& body) {
#if defined(__x86_64__)
  if (HasAvx2()) return RunAvx2(body);
#endif
  body();
}

// Calls visit(first element, elements) for each tile.
template <typename Visit>
inline __attribute__((always_inline)) void ForEachTile(size_t size, size_t tile, Visit visit) {
  for (size_t begin = 0; begin < size; begin += tile) {
    visit(begin, size - begin < tile ? size - begin : tile);
  }
}

template <typename T, bool kSecond, bool kMask>
void Combine(T* g, const T* second, const T* y, size_t size) {
  Run([=]() GRAPEVINE_INLINE {
#pragma omp simd
    for (size_t i = 0; i < size; ++i) {
      const float sum = kSecond ? g[i] + second[i] : float{g[i]};
      g[i] = !kMask || y[i] > 0 ? sum : 0.0f;
    }
  });
}

// The arrays of an Affine, for the loops.
struct AffineTiles {
  explicit AffineTiles(const Affine& affine)
      : mean(affine.mean.data()),
        factor(affine.factor.data()),
        shift(affine.shift.data()),
        tile(affine.mean.size()) {}

  float At(float x, size_t i) const GRAPEVINE_INLINE {
    return (x - mean[i]) * factor[i] + shift[i];
  }

  const float* mean;
  const float* factor;
  const float* shift;
  size_t tile;
};

template <typename T, bool kResidual, bool kRelu>
void NormaliseTiles(const T* x, const T* residual, size_t size, AffineTiles z, T* y) {
  Run([=]() GRAPEVINE_INLINE {
    ForEachTile(size, z.tile, [=](size_t begin, size_t count) GRAPEVINE_INLINE {
      const T* xs = x + begin;
      const T* residuals = kResidual ? residual + begin : nullptr;
      T* ys = y + begin;
#pragma omp simd
      for (size_t i = 0; i < count; ++i) {
        float value = z.At(xs[i], i);
        if (kResidual) value += residuals[i];
        ys[i] = kRelu && !(value > 0) ? 0.0f : value;
      }
    });
  });
}

template <typename T, bool kRelu>
void SumTiles(const T* g, const T* x, size_t size, AffineTiles z, float* sum, float* sum_x) {
  Run([=]() GRAPEVINE_INLINE {
    ForEachTile(size, z.tile, [=](size_t begin, size_t count) GRAPEVINE_INLINE {
      const T* gs = g + begin;
      const T* xs = x + begin;
#pragma omp simd
      for (size_t i = 0; i < count; ++i) {
        const float given = gs[i];
        const float masked = !kRelu || z.At(xs[i], i) > 0 ? given : 0.0f;
        sum[i] += masked;
        sum_x[i] += masked * (xs[i] - z.mean[i]);
      }
    });
  });
}

template <typename T, bool kSecond, bool kMask>
void CombineAndSumTiles(CombineOperands<T> of, AffineTiles z, float* sum, float* sum_x) {
  Run([=]() GRAPEVINE_INLINE {
    ForEachTile(of.size, z.tile, [=](size_t begin, size_t count) GRAPEVINE_INLINE {
      T* gs = of.g + begin;
      const T* seconds = kSecond ? of.second + begin : nullptr;
      const T* ys = kMask ? of.y + begin : nullptr;
      const T* xs = of.x + begin;
#pragma omp simd
      for (size_t i = 0; i < count; ++i) {
        const float both = kSecond ? gs[i] + seconds[i] : float{gs[i]};
        const float masked = !kMask || ys[i] > 0 ? both : 0.0f;
        gs[i] = masked;
        sum[i] += masked;
        sum_x[i] += masked * (xs[i] - z.mean[i]);
      }
    });
  });
}

template <typename T, bool kRelu>
void InputTiles(InputOperands<T> of, AffineTiles z, const float* slope, const float* offset) {
  Run([=]() GRAPEVINE_INLINE {
    ForEachTile(of.size, z.tile, [=](size_t begin, size_t count) GRAPEVINE_INLINE {
      const T* gs = of.g + begin;
      const T* xs = of.x + begin;
      T* ds = of.dx + begin;
#pragma omp simd
      for (size_t i = 0; i < count; ++i) {
        const float given = gs[i];
        const float masked = !kRelu || z.At(xs[i], i) > 0 ? given : 0.0f;
        ds[i] = masked * z.factor[i] + ((xs[i] - z.mean[i]) * slope[i] + offset[i]);
      }
    });
  });
}

}  // namespace

template <typename T>
void PlainToNhwc(const float* plain, const Shape& shape, T* nhwc) {
  const size_t pixels = static_cast<size_t>(shape.h) * shape.w;
  if (shape.c == 1 || pixels == 1) {
    std::copy_n(plain, shape.size(), nhwc);
    return;
  }
  for (int n = 0; n < shape.n; ++n, plain += pixels * shape.c, nhwc += pixels * shape.c) {
    for (int c = 0; c < shape.c; ++c) {
      for (size_t i = 0; i < pixels; ++i) nhwc[i * shape.c + c] = plain[c * pixels + i];
    }
  }
}

template <typename T>
void NhwcToPlain(const T* nhwc, const Shape& shape, float* plain) {
  const size_t pixels = static_cast<size_t>(shape.h) * shape.w;
  if (shape.c == 1 || pixels == 1) {
    std::copy_n(nhwc, shape.size(), plain);
    return;
  }
  for (int n = 0; n < shape.n; ++n, plain += pixels * shape.c, nhwc += pixels * shape.c) {
    for (int c = 0; c < shape.c; ++c) {
      for (size_t i = 0; i < pixels; ++i) plain[c * pixels + i] = nhwc[i * shape.c + c];
    }
  }
}

template <typename T>
void CombineGradients(T* g, const T* second, const T* y, size_t size) {
  const auto combine = second != nullptr
                           ? (y != nullptr ? Combine<T, true, true> : Combine<T, true, false>)
                           : Combine<T, false, true>;
  combine(g, second, y, size);
}

size_t TileSize(int channels) {
  constexpr size_t kLeast = 256;
  const size_t c = static_cast<size_t>(channels);
  return (kLeast + c - 1) / c * c;
}

template <typename T>
void Moments(const T* x, size_t size, const std::vector<float>& centre, std::vector<float>& sum,
             std::vector<float>& squares) {
  Run([x, size, tile = centre.size(), centres = centre.data(), sums = sum.data(),
       square_sums = squares.data()]() GRAPEVINE_INLINE {
    ForEachTile(size, tile, [=](size_t begin, size_t count) GRAPEVINE_INLINE {
      const T* xs = x + begin;
#pragma omp simd
      for (size_t i = 0; i < count; ++i) {
        const float centred = xs[i] - centres[i];
        sums[i] += centred;
        square_sums[i] += centred * centred;
      }
    });
  });
}

template <typename T>
void Normalise(const T* x, const T* residual, size_t size, const Affine& affine, bool relu, T* y) {
  const auto run = residual != nullptr
                       ? (relu ? NormaliseTiles<T, true, true> : NormaliseTiles<T, true, false>)
                       : (relu ? NormaliseTiles<T, false, true> : NormaliseTiles<T, false, false>);
  run(x, residual, size, AffineTiles(affine), y);
}

template <typename T>
void SumGradients(const T* g, const T* x, size_t size, const Affine& affine, bool relu,
                  GradientSums& sums) {
  const auto run = relu ? SumTiles<T, true> : SumTiles<T, false>;
  run(g, x, size, AffineTiles(affine), sums.g.data(), sums.g_centred_x.data());
}

template <typename T>
void CombineAndSumGradients(const CombineOperands<T>& operands, const Affine& affine,
                            GradientSums& sums) {
  const bool mask = operands.y != nullptr;
  const auto run =
      operands.second != nullptr
          ? (mask ? CombineAndSumTiles<T, true, true> : CombineAndSumTiles<T, true, false>)
          : (mask ? CombineAndSumTiles<T, false, true> : CombineAndSumTiles<T, false, false>);
  run(operands, AffineTiles(affine), sums.g.data(), sums.g_centred_x.data());
}

template <typename T>
void InputGradient(const InputOperands<T>& operands, const Affine& affine, bool relu,
                   const Line& line) {
  const auto run = relu ? InputTiles<T, true> : InputTiles<T, false>;
  run(operands, AffineTiles(affine), line.slope.data(), line.offset.data());
}

namespace {

GRAPEVINE_INLINE inline void Load(const float* from, Lanes* lanes) {
  std::memcpy(lanes, from, sizeof *lanes);
}

typedef uint32_t Words __attribute__((vector_size(sizeof(Lanes))));
typedef uint16_t Halves __attribute__((vector_size(sizeof(Lanes) / 2)));

GRAPEVINE_INLINE inline void Load(const BFloat16* from, Lanes* lanes) {
  Halves halves;
  std::memcpy(&halves, from, sizeof halves);
  const Words words = __builtin_convertvector(halves, Words) << 16;
  std::memcpy(lanes, &words, sizeof words);
}
// Does not round: only for values that were loaded from BFloat16.
GRAPEVINE_INLINE inline void Store(const Lanes& lanes, BFloat16* to) {
  Words words;
  std::memcpy(&words, &lanes, sizeof words);
  const Halves halves = __builtin_convertvector(words >> 16, Halves);
  std::memcpy(to, &halves, sizeof halves);
}

// Calls visit(element of x, element of y) for groups of channels of each pixel of y. In ascending
// order: what is written past the last channel is overwritten with the next pixel.
template <typename Visit>
GRAPEVINE_INLINE inline void ForEachPixelOfRow(const Shape& x, size_t x_row, size_t y_row,
                                               Visit visit) {
  for (int w = 0; w < x.w / 2; ++w) {
    for (int c = 0; c < x.c; c += kLanes) visit(x_row + 2 * w * x.c + c, y_row + w * x.c + c);
  }
}

}  // namespace

template <typename T>
void PoolByTwo(const T* x, const Shape& shape, T* y) {
  Run([=]() GRAPEVINE_INLINE {
    const size_t x_row = size_t{1} * shape.w * shape.c, y_row = size_t{1} * (shape.w / 2) * shape.c;
    for (int n = 0; n < shape.n; ++n) {
      for (int h = 0; h < shape.h / 2; ++h) {
        ForEachPixelOfRow(
            shape, (size_t{1} * n * shape.h + 2 * h) * x_row,
            (size_t{1} * n * (shape.h / 2) + h) * y_row,
            [=](size_t from, size_t to) GRAPEVINE_INLINE {
              Lanes largest;
              Load(x + from, &largest);
              for (size_t at : {from + shape.c, from + x_row, from + x_row + shape.c}) {
                Lanes other;
                Load(x + at, &other);
                largest = other > largest ? other : largest;
              }
              Store(largest, y + to);
            });
      }
    }
  });
}

template <typename T>
void PoolByTwoGradient(const T* x, const T* y, const T* dy, const Shape& shape, T* dx) {
  Run([=]() GRAPEVINE_INLINE {
    const size_t x_row = size_t{1} * shape.w * shape.c, y_row = size_t{1} * (shape.w / 2) * shape.c;
    for (int n = 0; n < shape.n; ++n) {
      for (int h = 0; h < shape.h / 2; ++h) {
        for (const bool lower : {false, true}) {  // one row after the other, to write in order
          ForEachPixelOfRow(shape, (size_t{1} * n * shape.h + 2 * h) * x_row,
                            (size_t{1} * n * (shape.h / 2) + h) * y_row,
                            [=](size_t from, size_t to) GRAPEVINE_INLINE {
                              Lanes largest, left, values;
                              Load(y + to, &largest);
                              Load(dy + to, &left);  // the gradient, until a place takes it
                              const size_t places[] = {from, from + shape.c, from + x_row,
                                                       from + x_row + shape.c};
                              for (int i = 0; i < (lower ? 4 : 2); ++i) {
                                Load(x + places[i], &values);
                                const Lanes taken = values == largest ? left : Lanes{};
                                left = values == largest ? Lanes{} : left;
                                if (lower == (i >= 2)) Store(taken, dx + places[i]);
                              }
                            });
        }
      }
    }
  });
}

template void PlainToNhwc(const float*, const Shape&, float*);
template void NhwcToPlain(const float*, const Shape&, float*);
template void PoolByTwo(const float*, const Shape&, float*);
template void PoolByTwoGradient(const float*, const float*, const float*, const Shape&, float*);
template void CombineGradients(float*, const float*, const float*, size_t);
template void Moments(const float*, size_t, const std::vector<float>&, std::vector<float>&,
                      std::vector<float>&);
template void Normalise(const float*, const float*, size_t, const Affine&, bool, float*);
template void SumGradients(const float*, const float*, size_t, const Affine&, bool, GradientSums&);
template void CombineAndSumGradients(const CombineOperands<float>&, const Affine&, GradientSums&);
template void InputGradient(const InputOperands<float>&, const Affine&, bool, const Line&);

template void PlainToNhwc(const float*, const Shape&, BFloat16*);
template void NhwcToPlain(const BFloat16*, const Shape&, float*);
template void PoolByTwo(const BFloat16*, const Shape&, BFloat16*);
template void PoolByTwoGradient(const BFloat16*, const BFloat16*, const BFloat16*, const Shape&,
                                BFloat16*);
template void CombineGradients(BFloat16*, const BFloat16*, const BFloat16*, size_t);
template void Moments(const BFloat16*, size_t, const std::vector<float>&, std::vector<float>&,
                      std::vector<float>&);
template void Normalise(const BFloat16*, const BFloat16*, size_t, const Affine&, bool, BFloat16*);
template void SumGradients(const BFloat16*, const BFloat16*, size_t, const Affine&, bool,
                           GradientSums&);
template void CombineAndSumGradients(const CombineOperands<BFloat16>&, const Affine&,
                                     GradientSums&);
template void InputGradient(const InputOperands<BFloat16>&, const Affine&, bool, const Line&);

}  // namespace grapevine::backend::onednn
