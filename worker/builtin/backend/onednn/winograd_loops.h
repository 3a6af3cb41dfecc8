#pragma once

#include <algorithm>

#include "worker/builtin/backend/onednn/threads.h"
#include "worker/builtin/backend/onednn/winograd_transforms.h"

// Included by winograd_avx2.cc and winograd_avx512.cc, which compile it for their registers.
namespace grapevine::backend::onednn {
namespace {

// Multiplies the tiles by the weight matrix of each frequency, kVectors · kLanes outputs at a time.
template <int kVectors>
GRAPEVINE_KERNEL void MultiplyByWeights(Block<kTiles> x, int inputs, const float* weights,
                                        int outputs, int count, Block<kTiles> y) {
  constexpr int kRows = kSums / kVectors;
  for (int f = 0; f < kFrequencies; ++f, weights += static_cast<size_t>(inputs) * outputs) {
    float* channels = y.memory + f * y.kFrequency;
    for (int channel = 0; channel < outputs;
         channel += kVectors * kLanes, channels += kVectors * y.kChannels) {
      for (int tile = 0; tile < count; tile += kRows) {
        float* const to = channels + tile * kLanes;
        Lanes sums[kSums];
        ForEach<kSums>([&](auto i) GRAPEVINE_IN_KERNEL { sums[i] = Lanes{}; });
        const float* weight = weights + channel;
        const float* from = x.memory + f * x.kFrequency + tile * kLanes;
        for (int i = 0; i < inputs; i += kLanes, from += x.kChannels) {
          for (int lane = 0; lane < kLanes; ++lane, weight += outputs) {
            Lanes of[kVectors];
            ForEach<kVectors>([&](auto v)
                                  GRAPEVINE_IN_KERNEL { of[v] = Load(weight + v * kLanes); });
            ForEach<kRows>([&](auto t) GRAPEVINE_IN_KERNEL {
              const float factor = from[t * kLanes + lane];
              ForEach<kVectors>(
                  [&](auto v) GRAPEVINE_IN_KERNEL { sums[kVectors * t + v] += factor * of[v]; });
            });
          }
        }
        ForEach<kRows>([&](auto t) GRAPEVINE_IN_KERNEL {
          ForEach<kVectors>([&](auto v) GRAPEVINE_IN_KERNEL {
            Store(sums[kVectors * t + v], to + v * y.kChannels + t * kLanes);
          });
        });
      }
    }
  }
}

// Adds for each frequency the products of inputs with gradients, over `count` tiles.
template <int kVectors>
GRAPEVINE_KERNEL void AddProducts(Block<kGradientTiles> x, int inputs, Block<kGradientTiles> dy,
                                  int outputs, int count, float* dweights) {
  constexpr int kInputs = kLeastSums / kVectors;
  for (int f = 0; f < kFrequencies; ++f) {
    const float* inputs_of = x.memory + f * x.kFrequency;
    for (int i = 0; i < inputs; i += kInputs, dweights += kInputs * outputs) {
      const float* const from = inputs_of + i / kLanes * x.kChannels + i % kLanes;
      const float* gradients = dy.memory + f * dy.kFrequency;
      for (int channel = 0; channel < outputs;
           channel += kVectors * kLanes, gradients += kVectors * dy.kChannels) {
        Lanes sums[kLeastSums];
        ForEach<kLeastSums>([&](auto k) GRAPEVINE_IN_KERNEL { sums[k] = Lanes{}; });
        for (int tile = 0; tile < count; ++tile) {
          Lanes of[kVectors];
          ForEach<kVectors>([&](auto v) GRAPEVINE_IN_KERNEL {
            of[v] = Load(gradients + v * dy.kChannels + tile * kLanes);
          });
          ForEach<kInputs>([&](auto k) GRAPEVINE_IN_KERNEL {
            const float factor = from[tile * kLanes + k];
            ForEach<kVectors>(
                [&](auto v) GRAPEVINE_IN_KERNEL { sums[kVectors * k + v] += factor * of[v]; });
          });
        }
        ForEach<kInputs>([&](auto k) GRAPEVINE_IN_KERNEL {
          ForEach<kVectors>([&](auto v) GRAPEVINE_IN_KERNEL {
            AddTo(dweights + k * outputs + channel + v * kLanes, sums[kVectors * k + v]);
          });
        });
      }
    }
  }
}

// Divides the scratch memory. Each part of the work has frequencies of its own. Immutable.
template <int kOfTiles>
class Scratch {
 public:
  Scratch(float* scratch, int inputs, int outputs, int parts)
      : inputs_(inputs),
        filters_(static_cast<size_t>(inputs) * outputs),
        zeros_(scratch),
        turned_(zeros_ + inputs),
        weights_(turned_ + kWeights * filters_),
        blocks_(weights_ + parts * kFrequencies * filters_),
        block_step_(BlockSize(inputs, outputs)) {}

  static size_t Size(int inputs, int outputs, int parts) {
    const size_t filters = static_cast<size_t>(inputs) * outputs;
    return std::max(inputs, outputs) + (kWeights + parts * kFrequencies) * filters +
           parts * BlockSize(inputs, outputs);
  }

  float* zeros() const { return zeros_; }  // a pixel of the input
  float* turned() const { return turned_; }
  float* weights(int part) const { return weights_ + part * kFrequencies * filters_; }
  Block<kOfTiles> x(int part) const { return {blocks_ + part * block_step_}; }
  Block<kOfTiles> y(int part) const {
    return {x(part).memory + inputs_ / kLanes * Block<kOfTiles>::kChannels};
  }

 private:
  static size_t BlockSize(int inputs, int outputs) {
    return static_cast<size_t>(inputs + outputs) / kLanes * Block<kOfTiles>::kChannels;
  }

  const int inputs_;
  const size_t filters_;
  float *const zeros_, *const turned_, *const weights_, *const blocks_;
  const size_t block_step_;
};

// Calls visit(part, first tile, tiles) for all tiles of a batch, at most `most` at a time.
template <typename Visit>
void ForEachBlockOfTiles(const Shape& shape, int most, int parts, const Visit& visit) {
  const int tiles = TilesOf(shape), blocks = (tiles + most - 1) / most;
  ForEachPart(parts, [&](int part) {
    const int end = std::min(tiles, blocks * (part + 1) / parts * most);
    for (int first = blocks * part / parts * most; first < end; first += most) {
      visit(part, first, std::min(most, end - first));
    }
  });
}

// Whether outputs can be processed two registers at a time.
bool AreByTwo(int outputs) { return outputs % (2 * kLanes) == 0; }

// Immutable.
class WinogradLoops final : public Winograd {
 public:
  WinogradLoops(const Geometry& geometry, int threads) : g_(geometry), threads_(threads) {}

  size_t scratch() const override {
    return Scratch<std::max(kTiles, kGradientTiles)>::Size(g_.x.c, g_.y.c, threads_);
  }

  void Convolve(const float* x, const float* weight, float* scratch, float* y) const override {
    const Scratch<kTiles> at(scratch, g_.x.c, g_.y.c, threads_);
    TransformWeights(weight, static_cast<size_t>(g_.x.c) * g_.y.c, at.weights(0));
    ConvolveFrequencies(x, g_.x, g_.y, at, y);
  }

  void InputGradient(const float* dy, const float* weight, float* scratch,
                     float* dx) const override {
    const Scratch<kTiles> at(scratch, g_.y.c, g_.x.c, threads_);
    Turn(weight, g_.x.c, g_.y.c, at.turned());
    TransformWeights(at.turned(), static_cast<size_t>(g_.x.c) * g_.y.c, at.weights(0));
    ConvolveFrequencies(dy, g_.y, g_.x, at, dx);
  }

  void WeightGradient(const float* x, const float* dy, float* scratch,
                      float* dweight) const override {
    const Scratch<kGradientTiles> at(scratch, g_.x.c, g_.y.c, threads_);
    const size_t filters = static_cast<size_t>(g_.x.c) * g_.y.c;
    const auto add = AreByTwo(g_.y.c) ? AddProducts<2> : AddProducts<1>;
    std::fill_n(at.zeros(), g_.x.c, 0.0f);
    ForEachPart(threads_,
                [&](int part) { std::fill_n(at.weights(part), kFrequencies * filters, 0.0f); });
    ForEachBlockOfTiles(g_.x, kGradientTiles, threads_, [&](int part, int first, int count) {
      TransformInputs(x, g_.x, first, count, at.zeros(), at.x(part));
      TransformGradients(dy, g_.y, first, count, at.y(part));
      add(at.x(part), g_.x.c, at.y(part), g_.y.c, count, at.weights(part));
    });
    for (int part = 1; part < threads_; ++part) {
      const float* const from = at.weights(part);
      float* const to = at.weights(0);
      for (size_t i = 0; i < kFrequencies * filters; ++i) to[i] += from[i];
    }
    TransformWeightGradients(at.weights(0), filters, dweight);
  }

 private:
  // Convolves with the transformed weights.
  void ConvolveFrequencies(const float* x, const Shape& x_shape, const Shape& y_shape,
                           const Scratch<kTiles>& at, float* y) const {
    const auto multiply = AreByTwo(y_shape.c) ? MultiplyByWeights<2> : MultiplyByWeights<1>;
    std::fill_n(at.zeros(), x_shape.c, 0.0f);
    ForEachBlockOfTiles(x_shape, kTiles, threads_, [&](int part, int first, int count) {
      TransformInputs(x, x_shape, first, count, at.zeros(), at.x(part));
      multiply(at.x(part), x_shape.c, at.weights(0), y_shape.c, count, at.y(part));
      TransformOutputs(at.y(part), y_shape, first, count, y);
    });
  }

  const Geometry g_;
  const int threads_;
};

}  // namespace
}  // namespace grapevine::backend::onednn
