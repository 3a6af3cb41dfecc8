#include "worker/builtin/backend/onednn/direct_convolution.h"

#include <algorithm>
#include <array>
#include <cstring>
#include <type_traits>
#include <utility>

#include "base/check.h"
#include "worker/builtin/backend/onednn/registers.h"

namespace grapevine::backend::onednn {
namespace {

// The gradients of more weights than this do not stay in the cache from one image to the next.
constexpr int kMostWeights = 1 << 16;
constexpr int kMostInputRun = kLanes * 4;
static_assert(Buffer<float>::kOverrun >= kLanes);

// The rows that a window covers, each a run of its pixels' channels.
struct Window {
  int rows = 0, run = 0;
  size_t row_step = 0;    // from one row to the next
  size_t pixel_step = 0;  // from one window to the next
};

struct Outputs {
  const float* weight = nullptr;
  size_t weight_step = 0;  // from one input to the next
  const float* bias = nullptr;
  bool relu = false;
  float* y = nullptr;
  size_t y_step = 0;  // from one pixel to the next
};

// *sum += factor · values[0 to kLanes)
GRAPEVINE_IN_KERNEL inline void AddProduct(float factor, const float* values, Lanes* sum) {
  *sum += factor * Load(values);
}

// Computes kVectors · kLanes channels of kPixels adjacent pixels.
template <int kPixels, int kVectors>
GRAPEVINE_KERNEL void ConvolvePixels(const float* x, const Window& window, const Outputs& out) {
  Lanes sums[kPixels * kVectors];
  ForEach<kVectors>([&](auto v) GRAPEVINE_IN_KERNEL {
    const Lanes bias = out.bias != nullptr ? Load(out.bias + kLanes * v) : Lanes{};
    ForEach<kPixels>([&](auto p) GRAPEVINE_IN_KERNEL { sums[p * kVectors + v] = bias; });
  });
  const float* weight = out.weight;
  for (int row = 0; row < window.rows; ++row, x += window.row_step) {
    for (int i = 0; i < window.run; ++i, weight += out.weight_step) {
      ForEach<kPixels>([&](auto p) GRAPEVINE_IN_KERNEL {
        ForEach<kVectors>([&](auto v) GRAPEVINE_IN_KERNEL {
          AddProduct(x[p * window.pixel_step + i], weight + kLanes * v, &sums[p * kVectors + v]);
        });
      });
    }
  }
  // Copies, since a store might change `out` for all that the compiler knows.
  float* const y = out.y;
  const size_t y_step = out.y_step;
  const bool relu = out.relu;
  ForEach<kPixels>([&](auto p) GRAPEVINE_IN_KERNEL {
    ForEach<kVectors>([&](auto v) GRAPEVINE_IN_KERNEL {
      Lanes& sum = sums[p * kVectors + v];
      if (relu) sum = sum > 0.0f ? sum : Lanes{};
      Store(sum, y + p * y_step + kLanes * v);
    });
  });
}

struct Gradients {
  const float* dy = nullptr;
  size_t dy_step = 0;  // from one pixel to the next
  int rows = 0, columns = 0;
  float* dweight = nullptr;
  size_t dweight_step = 0;  // from one input to the next
};

// Adds gradients over all pixels of some rows: kInputs adjacent inputs, kVectors · kLanes outputs.
template <int kInputs, int kVectors>
GRAPEVINE_KERNEL void AddWeightGradient(const float* x, const Window& window, const Gradients& of) {
  constexpr int kBlock = kInputs * kVectors;
  constexpr int kPixels = kBlock < kLeastSums ? 2 : 1;
  Lanes sums[kPixels * kBlock];
  ForEach<kPixels * kBlock>([&](auto i) GRAPEVINE_IN_KERNEL { sums[i] = Lanes{}; });
  const float* dy = of.dy;
  const auto add = [&](const float* inputs, auto pixel) GRAPEVINE_IN_KERNEL {
    ForEach<kInputs>([&](auto i) GRAPEVINE_IN_KERNEL {
      ForEach<kVectors>([&](auto v) GRAPEVINE_IN_KERNEL {
        AddProduct(inputs[i], dy + kLanes * v, &sums[pixel * kBlock + i * kVectors + v]);
      });
    });
    dy += of.dy_step;
  };
  for (int row = 0; row < of.rows; ++row, x += window.row_step) {
    const float* inputs = x;
    int column = 0;
    for (; column + kPixels <= of.columns; column += kPixels) {
      ForEach<kPixels>([&](auto p) GRAPEVINE_IN_KERNEL {
        add(inputs, p);
        inputs += window.pixel_step;
      });
    }
    if (column < of.columns) add(inputs, std::integral_constant<int, 0>());
  }
  ForEach<kInputs>([&](auto i) GRAPEVINE_IN_KERNEL {
    ForEach<kVectors>([&](auto v) GRAPEVINE_IN_KERNEL {
      Lanes& sum = sums[i * kVectors + v];
      if (kPixels > 1) sum += sums[(kPixels - 1) * kBlock + i * kVectors + v];
      AddTo(of.dweight + i * of.dweight_step + kLanes * v, sum);
    });
  });
}

// The rows of dy whose windows cover one row of x.
struct Covering {
  int rows = 0, outputs = 0;
  ptrdiff_t dy_step = 0, weight_step = 0;  // from one row to the next
};

// Adds what kPixels adjacent pixels of those rows pass back to the row of x, in which a window has
// kVectors · kLanes floats.
template <int kPixels, int kVectors>
GRAPEVINE_KERNEL void AddInputGradient(const float* dy, const float* weights, const Covering& of,
                                       size_t step, float* dx) {
  Lanes sums[kPixels * kVectors];
  ForEach<kPixels * kVectors>([&](auto i) GRAPEVINE_IN_KERNEL { sums[i] = Lanes{}; });
  for (int row = 0; row < of.rows; ++row, dy += of.dy_step) {
    const float* weight = weights + row * of.weight_step;
    for (int o = 0; o < of.outputs; ++o, weight += kMostInputRun) {
      ForEach<kVectors>([&](auto v) GRAPEVINE_IN_KERNEL {
        ForEach<kPixels>([&](auto p) GRAPEVINE_IN_KERNEL {
          AddProduct(dy[p * of.outputs + o], weight + kLanes * v, &sums[p * kVectors + v]);
        });
      });
    }
  }
  ForEach<kPixels>([&](auto p) GRAPEVINE_IN_KERNEL {  // one by one, since windows overlap
    ForEach<kVectors>([&](auto v) GRAPEVINE_IN_KERNEL {
      AddTo(dx + p * step + kLanes * v, sums[p * kVectors + v]);
    });
  });
}

// The kernels for 1, 2, ... pixels or inputs at a time.
template <int kVectors, int... kIndex>
constexpr auto ConvolveKernels(std::integer_sequence<int, kIndex...>) {
  return std::array{&ConvolvePixels<kIndex + 1, kVectors>...};
}
template <int kVectors, int... kIndex>
constexpr auto WeightKernels(std::integer_sequence<int, kIndex...>) {
  return std::array{&AddWeightGradient<kIndex + 1, kVectors>...};
}

// `size` cut into parts that are nearly equal, of at most `most` each.
struct Parts {
  Parts(int size, int most)
      : count((size + most - 1) / most), least(size / count), larger(size % count) {}

  // Calls visit(first, size of the part).
  template <typename Visit>
  void ForEach(const Visit& visit) const {
    for (int part = 0, first = 0; part < count; ++part) {
      const int size = least + (part < larger ? 1 : 0);
      visit(first, size);
      first += size;
    }
  }

  const int count, least, larger;
};

bool IsByBlocks(int channels) { return channels <= kLanes || channels % (2 * kLanes) == 0; }

// Calls visit(first channel, vectors) for the blocks of a tensor's channels.
template <typename Visit>
void ForEachBlock(int channels, const Visit& visit) {
  for (int first = 0; first < channels; first += 2 * kLanes) {
    visit(first, channels - first > kLanes ? 2 : 1);
  }
}

int PaddedWidth(const Geometry& g) { return g.x.w + 2 * g.padding; }
size_t PaddedImage(const Geometry& g) {
  return static_cast<size_t>(g.x.h + 2 * g.padding) * PaddedWidth(g) * g.x.c;
}
Window WindowOf(const Geometry& g) {
  return {.rows = g.kernel,
          .run = g.kernel * g.x.c,
          .row_step = static_cast<size_t>(PaddedWidth(g)) * g.x.c,
          .pixel_step = static_cast<size_t>(g.stride) * g.x.c};
}

// Copies the rows of an image into the middle of a padded one, or back.
template <typename Copy>
void ForEachRow(const Geometry& g, const Copy& copy) {
  const size_t row = static_cast<size_t>(g.x.w) * g.x.c;
  for (int h = 0; h < g.x.h; ++h) {
    const size_t padded = (static_cast<size_t>(h + g.padding) * PaddedWidth(g) + g.padding) * g.x.c;
    copy(h * row, padded, row * sizeof(float));
  }
}

// Calls visit(n, image) for each image of x with its padding.
template <typename Visit>
void ForEachImage(const Geometry& g, const float* x, float* scratch, const Visit& visit) {
  const size_t size = static_cast<size_t>(g.x.h) * g.x.w * g.x.c;
  if (g.padding > 0) std::fill_n(scratch, PaddedImage(g), 0.0f);
  for (int n = 0; n < g.x.n; ++n, x += size) {
    if (g.padding > 0) {
      ForEachRow(g, [&](size_t plain, size_t padded, size_t bytes) {
        std::memcpy(scratch + padded, x + plain, bytes);
      });
    }
    visit(n, g.padding > 0 ? scratch : x);
  }
}

// Adds up whole rows of pixels first, which are long enough for a fast loop.
GRAPEVINE_KERNEL void SumPixels(const float* dy, const Shape& y, float* of_row, float* sums) {
  const size_t row = static_cast<size_t>(y.w) * y.c;
  std::fill_n(of_row, row, 0.0f);
  for (const float* const end = dy + y.size(); dy != end; dy += row) {
    for (size_t i = 0; i < row; ++i) of_row[i] += dy[i];
  }
  std::fill_n(sums, y.c, 0.0f);
  for (size_t i = 0; i < row; ++i) sums[i % y.c] += of_row[i];
}

}  // namespace

DirectProducts ChooseDirect(const Geometry& g, int threads) {
  if (threads > 1 || g.kernel == 1 || !IsByBlocks(g.y.c)) return {};
  const int weights = g.kernel * g.kernel * g.x.c * PaddedOutputs(g.y.c);
  const bool few = g.x.c < kLanes || g.y.c < kLanes;
  return {.forward = few,
          .input_gradient = g.x.c < kLanes && g.kernel * g.x.c <= kMostInputRun,
          .weight_gradient = weights <= kMostWeights};
}

int PaddedOutputs(int outputs) { return (outputs + kLanes - 1) / kLanes * kLanes; }

size_t DirectScratch(const Geometry& g) {
  const size_t weights = static_cast<size_t>(g.kernel) * g.y.c * kMostInputRun;
  return std::max(PaddedImage(g) + kMostInputRun + weights, static_cast<size_t>(g.y.w) * g.y.c);
}

void Convolve(const Geometry& g, const float* x, const float* weight, const float* bias, bool relu,
              float* scratch, float* y) {
  GRAPEVINE_CHECK(IsByBlocks(g.y.c));
  static constexpr auto kNarrow = ConvolveKernels<1>(std::make_integer_sequence<int, kSums>());
  static constexpr auto kWide = ConvolveKernels<2>(std::make_integer_sequence<int, kSums / 2>());
  const Window window = WindowOf(g);
  ForEachImage(g, x, scratch, [&](int n, const float* image) {
    ForEachBlock(g.y.c, [&](int channel, int vectors) {
      Outputs out{.weight = weight + channel,
                  .weight_step = static_cast<size_t>(PaddedOutputs(g.y.c)),
                  .bias = bias == nullptr ? nullptr : bias + channel,
                  .relu = relu,
                  .y_step = static_cast<size_t>(g.y.c)};
      const Parts parts(g.y.w, kSums / vectors);
      for (int h = 0; h < g.y.h; ++h) {
        const float* const row = image + h * g.stride * window.row_step;
        parts.ForEach([&](int first, int count) {
          out.y = y + ((static_cast<size_t>(n) * g.y.h + h) * g.y.w + first) * g.y.c + channel;
          (vectors == 1 ? kNarrow[count - 1] : kWide[count - 1])(row + first * window.pixel_step,
                                                                 window, out);
        });
      }
    });
  });
}

void ConvolutionWeightGradient(const Geometry& g, const float* x, const float* dy, float* scratch,
                               float* dweight, float* dbias) {
  GRAPEVINE_CHECK(IsByBlocks(g.y.c));
  static constexpr auto kNarrow = WeightKernels<1>(std::make_integer_sequence<int, kSums>());
  static constexpr auto kWide = WeightKernels<2>(std::make_integer_sequence<int, kSums / 2>());
  // Rows processed at a time: their part of x and dy stays in the first-level cache.
  constexpr int kRows = 8;
  const Window window = WindowOf(g);
  const auto outputs = static_cast<size_t>(PaddedOutputs(g.y.c));
  std::fill_n(dweight, g.kernel * window.run * outputs, 0.0f);
  const size_t size = static_cast<size_t>(g.y.h) * g.y.w * g.y.c;
  ForEachImage(g, x, scratch, [&](int n, const float* image) {
    for (int h = 0; h < g.y.h; h += kRows) {
      const float* const rows = dy + n * size + static_cast<size_t>(h) * g.y.w * g.y.c;
      ForEachBlock(g.y.c, [&](int channel, int vectors) {
        Gradients of{.dy = rows + channel,
                     .dy_step = static_cast<size_t>(g.y.c),
                     .rows = std::min(kRows, g.y.h - h),
                     .columns = g.y.w,
                     .dweight_step = outputs};
        Window strided = window;
        strided.row_step *= g.stride;
        const Parts parts(window.run, kSums / vectors);
        for (int k = 0; k < g.kernel; ++k) {
          parts.ForEach([&](int first, int count) {
            of.dweight =
                dweight + (static_cast<size_t>(k) * window.run + first) * outputs + channel;
            (vectors == 1 ? kNarrow[count - 1] : kWide[count - 1])(
                image + (h * g.stride + k) * window.row_step + first, strided, of);
          });
        }
      });
    }
  });
  if (dbias != nullptr) SumPixels(dy, g.y, scratch, dbias);
}

void ConvolutionInputGradient(const Geometry& g, const float* dy, const float* weight,
                              float* scratch, float* dx) {
  constexpr int kVectors = kMostInputRun / kLanes;
  static constexpr std::array kKernels{&AddInputGradient<1, kVectors>,
                                       &AddInputGradient<2, kVectors>,
                                       &AddInputGradient<3, kVectors>};
  const Window window = WindowOf(g);
  GRAPEVINE_CHECK(window.run <= kMostInputRun);
  const int outputs = PaddedOutputs(g.y.c);
  // `rows`: the weights by row of the window and output, with zeros after the inputs.
  float* const image = scratch;
  float* const rows = image + PaddedImage(g) + kMostInputRun;
  std::fill_n(rows, static_cast<size_t>(g.kernel) * g.y.c * kMostInputRun, 0.0f);
  for (int k = 0; k < g.kernel; ++k) {
    for (int i = 0; i < window.run; ++i) {
      const float* const from = weight + (static_cast<size_t>(k) * window.run + i) * outputs;
      for (int o = 0; o < g.y.c; ++o) {
        rows[(static_cast<size_t>(k) * g.y.c + o) * kMostInputRun + i] = from[o];
      }
    }
  }
  const size_t size = static_cast<size_t>(g.x.h) * g.x.w * g.x.c;
  const ptrdiff_t weight_row = ptrdiff_t{g.y.c} * kMostInputRun;
  Covering of{
      .outputs = g.y.c, .dy_step = ptrdiff_t{g.y.w} * g.y.c, .weight_step = -g.stride * weight_row};
  const Parts parts(g.y.w, kKernels.size());
  for (int n = 0; n < g.x.n; ++n, dy += g.y.h * of.dy_step) {
    std::fill_n(image, PaddedImage(g) + kMostInputRun, 0.0f);
    for (int row = g.padding; row < g.padding + g.x.h; ++row) {
      const int top = std::max(0, row - g.kernel + g.stride) / g.stride;
      of.rows = std::min(g.y.h, row / g.stride + 1) - top;
      if (of.rows <= 0) continue;
      parts.ForEach([&](int first, int count) {
        kKernels[count - 1](dy + top * of.dy_step + ptrdiff_t{first} * g.y.c,
                            rows + (row - top * g.stride) * weight_row, of, window.pixel_step,
                            image + row * window.row_step + first * window.pixel_step);
      });
    }
    ForEachRow(g, [&](size_t plain, size_t padded, size_t bytes) {
      std::memcpy(dx + n * size + plain, image + padded, bytes);
    });
  }
}

}  // namespace grapevine::backend::onednn
