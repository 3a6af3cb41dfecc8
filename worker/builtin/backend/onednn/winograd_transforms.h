#pragma once

#include "worker/builtin/backend/onednn/registers.h"
#include "worker/builtin/backend/onednn/winograd.h"

// The transforms before and after the products of winograd_loops.h.
namespace grapevine::backend::onednn {
namespace {

constexpr int kWeights = 3 * 3;
// Tiles processed at a time, so that the data between the transforms stays in the cache.
constexpr int kTiles = kSums;
constexpr int kGradientTiles = 24;

// Transformed tiles, ordered by group of kLanes channels, frequency, tile and channel.
template <int kOfTiles>
struct Block {
  // Floats from one frequency, and from one group of channels, to the next. A gap keeps the groups
  // from falling into the same few sets of the cache.
  static constexpr int kFrequency = kOfTiles * kLanes;
  static constexpr int kChannels = (kFrequencies + 1) * kFrequency;

  float* memory;
};

// Steps through the tiles of a batch without a division for each. Thread-compatible.
class Cursor {
 public:
  GRAPEVINE_IN_KERNEL Cursor(const Shape& shape, int tile)
      : shape_(shape),
        pixel_(shape.c),
        row_(shape.w * pixel_),
        column_(tile % (shape.w / 2)),
        row_of_image_(tile / (shape.w / 2) % (shape.h / 2)),
        corner_(tile / (shape.w / 2) * 2 * row_ + column_ * 2 * pixel_) {}

  GRAPEVINE_IN_KERNEL void Next() {
    corner_ += 2 * pixel_;
    if (++column_ < shape_.w / 2) return;
    column_ = 0;
    corner_ += row_;
    if (++row_of_image_ == shape_.h / 2) row_of_image_ = 0;
  }

  // Floats from one pixel, and from one row, to the next.
  GRAPEVINE_IN_KERNEL size_t pixel() const { return pixel_; }
  GRAPEVINE_IN_KERNEL size_t row() const { return row_; }
  // The first of the tile's 2 × 2 pixels.
  GRAPEVINE_IN_KERNEL size_t corner() const { return corner_; }
  // Whether all 4 × 4 input pixels of the tile are inside the image.
  GRAPEVINE_IN_KERNEL bool IsInside() const {
    return row_of_image_ > 0 && row_of_image_ + 1 < shape_.h / 2 && column_ > 0 &&
           column_ + 1 < shape_.w / 2;
  }
  // Whether pixel (i, j) of the 4 × 4 input pixels is inside the image.
  GRAPEVINE_IN_KERNEL bool Has(int i, int j) const {
    const int h = 2 * row_of_image_ + i - 1, w = 2 * column_ + j - 1;
    return h >= 0 && h < shape_.h && w >= 0 && w < shape_.w;
  }

 private:
  const Shape shape_;
  const size_t pixel_, row_;
  int column_, row_of_image_;
  size_t corner_;
};

// Applies B^T on both sides of 4 × 4 pixels; load(row, column) gives the channels of one.
template <int kFrequency, typename Pixels>
GRAPEVINE_IN_KERNEL inline void TransformInput(const Pixels& load, float* to) {
  const auto put = [&](int i, const Lanes(&d)[4]) GRAPEVINE_IN_KERNEL {
    float* const row = to + 4 * i * kFrequency;
    Store(d[0] - d[2], row);
    Store(d[1] + d[2], row + kFrequency);
    Store(d[2] - d[1], row + 2 * kFrequency);
    Store(d[1] - d[3], row + 3 * kFrequency);
  };
  Lanes d[4];
  ForEach<4>([&](auto j) GRAPEVINE_IN_KERNEL { d[j] = load(0, j) - load(2, j); });
  put(0, d);
  ForEach<4>([&](auto j) GRAPEVINE_IN_KERNEL { d[j] = load(1, j) + load(2, j); });
  put(1, d);
  ForEach<4>([&](auto j) GRAPEVINE_IN_KERNEL { d[j] = load(2, j) - load(1, j); });
  put(2, d);
  ForEach<4>([&](auto j) GRAPEVINE_IN_KERNEL { d[j] = load(1, j) - load(3, j); });
  put(3, d);
}

// Tiles [first, first + count) of x. `zeros`: a pixel outside the image.
template <int kOfTiles>
GRAPEVINE_KERNEL void TransformInputs(const float* x, const Shape& shape, int first, int count,
                                      const float* zeros, Block<kOfTiles> to) {
  constexpr int kFrequency = to.kFrequency;
  Cursor tile(shape, first);
  for (int i = 0; i < count; ++i, tile.Next()) {
    const size_t pixel = tile.pixel(), row = tile.row();
    const float* const corner = x + tile.corner() - row - pixel;
    float* target = to.memory + i * kLanes;
    if (tile.IsInside()) {
      for (int c = 0; c < shape.c; c += kLanes, target += to.kChannels) {
        const float* const rows[] = {corner + c, corner + row + c, corner + 2 * row + c,
                                     corner + 3 * row + c};
        TransformInput<kFrequency>(
            [&](int h, int w) GRAPEVINE_IN_KERNEL { return Load(rows[h] + w * pixel); }, target);
      }
      continue;
    }
    const float* pixels[4][4];
    for (int h = 0; h < 4; ++h) {
      for (int w = 0; w < 4; ++w) {
        pixels[h][w] = tile.Has(h, w) ? corner + h * row + w * pixel : zeros;
      }
    }
    for (int c = 0; c < shape.c; c += kLanes, target += to.kChannels) {
      TransformInput<kFrequency>(
          [&](int h, int w) GRAPEVINE_IN_KERNEL { return Load(pixels[h][w] + c); }, target);
    }
  }
}

// Applies A^T on both sides, which gives 2 × 2 pixels for each tile.
GRAPEVINE_KERNEL void TransformOutputs(Block<kTiles> from, const Shape& shape, int first, int count,
                                       float* y) {
  Cursor tile(shape, first);
  for (int i = 0; i < count; ++i, tile.Next()) {
    float* const corner = y + tile.corner();
    const float* m = from.memory + i * kLanes;
    for (int c = 0; c < shape.c; c += kLanes, m += from.kChannels) {
      Lanes upper[4], lower[4];
      ForEach<4>([&](auto j) GRAPEVINE_IN_KERNEL {
        const Lanes second = Load(m + (4 + j) * from.kFrequency),
                    third = Load(m + (8 + j) * from.kFrequency);
        upper[j] = Load(m + j * from.kFrequency) + second + third;
        lower[j] = second - third - Load(m + (12 + j) * from.kFrequency);
      });
      Store(upper[0] + upper[1] + upper[2], corner + c);
      Store(upper[1] - upper[2] - upper[3], corner + tile.pixel() + c);
      Store(lower[0] + lower[1] + lower[2], corner + tile.row() + c);
      Store(lower[1] - lower[2] - lower[3], corner + tile.row() + tile.pixel() + c);
    }
  }
}

// Applies A on both sides: turns the gradients of 2 × 2 pixels into those of the frequencies.
GRAPEVINE_KERNEL void TransformGradients(const float* dy, const Shape& shape, int first, int count,
                                         Block<kGradientTiles> to) {
  Cursor tile(shape, first);
  for (int i = 0; i < count; ++i, tile.Next()) {
    const float* const corner = dy + tile.corner();
    float* target = to.memory + i * kLanes;
    for (int c = 0; c < shape.c; c += kLanes, target += to.kChannels) {
      const auto put = [&](int k, const Lanes& left, const Lanes& right) GRAPEVINE_IN_KERNEL {
        float* const row = target + 4 * k * to.kFrequency;
        Store(left, row);
        Store(left + right, row + to.kFrequency);
        Store(left - right, row + 2 * to.kFrequency);
        Store(-right, row + 3 * to.kFrequency);
      };
      const Lanes upper_left = Load(corner + c), upper_right = Load(corner + tile.pixel() + c);
      const Lanes lower_left = Load(corner + tile.row() + c);
      const Lanes lower_right = Load(corner + tile.row() + tile.pixel() + c);
      put(0, upper_left, upper_right);
      put(1, upper_left + lower_left, upper_right + lower_right);
      put(2, upper_left - lower_left, upper_right - lower_right);
      put(3, -lower_left, -lower_right);
    }
  }
}

// Applies G on both sides of `step` filters. The result is by frequency, input and output.
GRAPEVINE_KERNEL void TransformWeights(const float* weight, size_t step, float* to) {
  for (size_t at = 0; at < step; at += kLanes) {
    Lanes rows[4][3];
    ForEach<3>([&](auto j) GRAPEVINE_IN_KERNEL {
      const Lanes first = Load(weight + j * step + at), second = Load(weight + (3 + j) * step + at);
      const Lanes third = Load(weight + (6 + j) * step + at);
      const Lanes outer = 0.5f * (first + third), inner = 0.5f * second;
      rows[0][j] = first;
      rows[1][j] = outer + inner;
      rows[2][j] = outer - inner;
      rows[3][j] = third;
    });
    ForEach<4>([&](auto i) GRAPEVINE_IN_KERNEL {
      float* const target = to + 4 * i * step + at;
      const Lanes outer = 0.5f * (rows[i][0] + rows[i][2]), inner = 0.5f * rows[i][1];
      Store(rows[i][0], target);
      Store(outer + inner, target + step);
      Store(outer - inner, target + 2 * step);
      Store(rows[i][2], target + 3 * step);
    });
  }
}

// Applies G^T on both sides: turns the gradients of the frequencies into those of 3 × 3 weights.
GRAPEVINE_KERNEL void TransformWeightGradients(const float* from, size_t step, float* dweight) {
  for (size_t at = 0; at < step; at += kLanes) {
    Lanes rows[3][4];
    ForEach<4>([&](auto j) GRAPEVINE_IN_KERNEL {
      const auto u = [&](int i)
                         GRAPEVINE_IN_KERNEL { return Load(from + (4 * i + j) * step + at); };
      const Lanes sum = 0.5f * (u(1) + u(2)), difference = 0.5f * (u(1) - u(2));
      rows[0][j] = u(0) + sum;
      rows[1][j] = difference;
      rows[2][j] = sum + u(3);
    });
    ForEach<3>([&](auto i) GRAPEVINE_IN_KERNEL {
      float* const target = dweight + 3 * i * step + at;
      const Lanes sum = 0.5f * (rows[i][1] + rows[i][2]);
      Store(rows[i][0] + sum, target);
      Store(0.5f * (rows[i][1] - rows[i][2]), target + step);
      Store(sum + rows[i][3], target + 2 * step);
    });
  }
}

// The weights of the convolution that computes the gradient of the input: rotated by 180 degrees,
// with inputs and outputs exchanged.
void Turn(const float* weight, int inputs, int outputs, float* turned) {
  const size_t step = static_cast<size_t>(inputs) * outputs;
  for (int k = 0; k < kWeights; ++k) {
    const float* const from = weight + k * step;
    float* const to = turned + (kWeights - 1 - k) * step;
    for (int first = 0; first < inputs; first += kLanes) {  // fills whole lines of the cache
      for (int o = 0; o < outputs; ++o) {
        for (int i = first; i < first + kLanes; ++i) to[o * inputs + i] = from[i * outputs + o];
      }
    }
  }
}

}  // namespace
}  // namespace grapevine::backend::onednn
