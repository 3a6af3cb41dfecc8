#include "worker/builtin/backend/onednn/packed_gradient.h"

#include <algorithm>
#include <cstdint>

#include "worker/builtin/backend/onednn/registers.h"
#include "worker/builtin/backend/onednn/threads.h"

namespace grapevine::backend::onednn {
namespace {

// The sums in registers are kRows outputs by kColumns columns. An operand is packed into panels of
// that width.
constexpr int kRows = 4;
constexpr int kColumns = kSums / kRows * kLanes;
// A panel of patches fits into the L1 cache, and the panels of kOutputs outputs into the L2 cache.
constexpr int kPixels = 196;
constexpr int kOutputs = 256;
// Each thread may have sums of its own for so many weights.
constexpr size_t kFewWeights = 1 << 18;
constexpr int kLine = 64 / sizeof(float);

struct Interval {
  int begin = 0, end = 0;
  int size() const { return end - begin; }
};

int Units(int size, int unit) { return (size + unit - 1) / unit; }

// One of `parts` nearly equal intervals of [0, size), which begin at multiples of `unit`.
Interval Share(int size, int unit, int part, int parts) {
  const int64_t units = Units(size, unit);
  return {static_cast<int>(units * part / parts) * unit,
          std::min(size, static_cast<int>(units * (part + 1) / parts) * unit)};
}

GRAPEVINE_KERNEL void PackOutputs(const float* dy, int outputs, int pixels, float* panels) {
  constexpr int kAtOnce = kLine / kRows;  // pixels that fill a line of the cache
  static_assert(kPixels % kAtOnce == 0);
  for (int first = 0; first < pixels; first += kAtOnce) {
    const float* from[kAtOnce];
    for (int i = 0; i < kAtOnce; ++i) from[i] = dy + std::min(first + i, pixels - 1) * outputs;
    for (int o = 0; o < outputs; o += kRows) {
      ForEach<kAtOnce>([&](auto i) GRAPEVINE_IN_KERNEL {
        std::memcpy(panels + o * kPixels + (first + i) * kRows, from[i] + o, kRows * sizeof(float));
      });
    }
  }
}

// The lanes of a row of the image from `at` on. They are zero outside of its `size` floats.
GRAPEVINE_IN_KERNEL inline Lanes LoadPadded(const float* row, int size, int at) {
  if (at >= 0 && at + kLanes <= size) return Load(row + at);
  Lanes lanes{};
  for (int i = std::max(0, -at); i < std::min(kLanes, size - at); ++i) lanes[i] = row[at + i];
  return lanes;
}

GRAPEVINE_KERNEL void PackPatches(const Geometry g, int run, const float* x, Interval pixels,
                                  Interval columns, float* panels) {
  const int row_size = g.x.w * g.x.c;
  for (int pixel = pixels.begin; pixel < pixels.end; ++pixel, panels += kColumns) {
    const size_t image = pixel / g.y.w / g.y.h;
    const int top = pixel / g.y.w % g.y.h * g.stride - g.padding;
    const int left = (pixel % g.y.w * g.stride - g.padding) * g.x.c;
    float* to = panels;
    int filled = 0;
    for (int k = 0, column = columns.begin; column < columns.end; ++k) {
      const bool inside = top + k >= 0 && top + k < g.x.h;
      const float* const row = inside ? x + (image * g.x.h + top + k) * row_size : x;
      for (const int end = std::min(columns.end, (k + 1) * run); column < end; column += kLanes) {
        Store(LoadPadded(row, inside ? row_size : 0, left + column - k * run), to + filled);
        filled += kLanes;
        if (filled < kColumns) continue;
        filled = 0;
        to += kPixels * kColumns;
      }
    }
  }
}

// Multiplies a panel of patches by the panels of `outputs` outputs. Rows of `to` are `step` apart.
template <int kVectors>
GRAPEVINE_KERNEL void Multiply(const float* patches, const float* dy, int outputs, int pixels,
                               bool add, size_t step, float* to) {
  for (int o = 0; o < outputs; o += kRows, dy += kRows * kPixels, to += kRows * step) {
    Lanes sums[kRows * kVectors];
    ForEach<kRows * kVectors>([&](auto i) GRAPEVINE_IN_KERNEL {
      sums[i] = Lanes{};
      __builtin_prefetch(to + i / kVectors * step + i % kVectors * kLanes);
    });
#pragma GCC unroll 4
    for (int pixel = 0; pixel < pixels; ++pixel) {
      Lanes of[kVectors];
      ForEach<kVectors>([&](auto v) GRAPEVINE_IN_KERNEL {
        of[v] = Load(patches + pixel * kColumns + v * kLanes);
      });
      ForEach<kRows * kVectors>([&](auto i) GRAPEVINE_IN_KERNEL {
        sums[i] += dy[pixel * kRows + i / kVectors] * of[i % kVectors];
      });
    }
    ForEach<kRows * kVectors>([&](auto i) GRAPEVINE_IN_KERNEL {
      float* const at = to + i / kVectors * step + i % kVectors * kLanes;
      Store(add ? Load(at) + sums[i] : sums[i], at);
    });
  }
}

}  // namespace

bool PackedGradient::Suits(const Geometry& g) {
  return g.y.c >= 64 && g.y.c % kRows == 0 && g.kernel * g.x.c >= 2 * kLanes;
}

PackedGradient::PackedGradient(const Geometry& geometry, int threads)
    : g_(geometry),
      run_(Units(g_.kernel * g_.x.c, kLanes) * kLanes),
      columns_(g_.kernel * run_),
      pixels_(g_.y.n * g_.y.h * g_.y.w),
      by_pixels_(Weights() <= kFewWeights),
      parts_(std::min(threads, by_pixels_ ? Units(pixels_, kPixels) : columns_ / kLanes)) {}

size_t PackedGradient::PartScratch() const {
  const int columns = by_pixels_ ? columns_ : Units(columns_ / kLanes, parts_) * kLanes;
  const size_t packed = g_.y.c + Units(columns, kColumns) * kColumns;
  return (by_pixels_ ? Weights() : 0) + packed * kPixels;
}

void PackedGradient::ComputePart(int part, const float* x, const float* dy, float* scratch,
                                 float* dweight) const {
  constexpr decltype(&Multiply<1>) kMultiply[] = {Multiply<1>, Multiply<2>, Multiply<3>};
  const Interval pixels = by_pixels_ ? Share(pixels_, kPixels, part, parts_) : Interval{0, pixels_};
  const Interval columns =
      by_pixels_ ? Interval{0, columns_} : Share(columns_, kLanes, part, parts_);
  float* const sums = by_pixels_ && part > 0 ? scratch : dweight + columns.begin;
  float* const outputs = scratch + (by_pixels_ ? Weights() : 0);
  float* const patches = outputs + g_.y.c * kPixels;
  const size_t step = columns_;
  for (int first = pixels.begin; first < pixels.end; first += kPixels) {
    const Interval block{first, std::min(pixels.end, first + kPixels)};
    PackOutputs(dy + static_cast<size_t>(first) * g_.y.c, g_.y.c, block.size(), outputs);
    PackPatches(g_, run_, x, block, columns, patches);
    for (int o = 0; o < g_.y.c; o += kOutputs) {
      for (int c = 0; c < columns.size(); c += kColumns) {
        kMultiply[std::min(kColumns, columns.size() - c) / kLanes - 1](
            patches + c * kPixels, outputs + o * kPixels, std::min(kOutputs, g_.y.c - o),
            block.size(), first > pixels.begin, step, sums + o * step + c);
      }
    }
  }
}

void PackedGradient::Compute(const float* x, const float* dy, float* scratch,
                             float* dweight) const {
  const size_t step = PartScratch();
  ForEachPart(parts_, [&](int part) { ComputePart(part, x, dy, scratch + part * step, dweight); });
  if (!by_pixels_) return;
  ForEachPart(parts_, [&](int part) {
    const Interval own = Share(static_cast<int>(Weights()), kLine, part, parts_);
    for (int other = 1; other < parts_; ++other) {
      for (int i = own.begin; i < own.end; ++i) dweight[i] += scratch[other * step + i];
    }
  });
}

}  // namespace grapevine::backend::onednn
