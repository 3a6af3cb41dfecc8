#include "worker/builtin/backend/onednn/kernels.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <random>
#include <vector>

#include "worker/builtin/backend/element.h"
#include "worker/builtin/backend/onednn/memory.h"

namespace grapevine::backend::onednn {
namespace {

constexpr Shape kShape{3, 24, 4, 6};

// The same numbers in both types: none of them is rounded.
struct Numbers {
  explicit Numbers(std::mt19937& random) : floats(kShape.size()), halves(kShape.size()) {
    std::uniform_int_distribution<int> whole(-100, 100);
    for (size_t i = 0; i < floats.size(); ++i) {
      floats.get()[i] = static_cast<float>(whole(random)) / 32;
      halves.get()[i] = floats.get()[i];
    }
  }

  const float* Of(float) const { return floats.get(); }
  const BFloat16* Of(BFloat16) const { return halves.get(); }

  Buffer<float> floats;
  Buffer<BFloat16> halves;
};

class BFloat16Kernels : public testing::Test {
 protected:
  // run(type, out) writes out[0 to size) and returns what else it has found. In BFloat16 that is
  // the very same as in float but for the rounding of what is written.
  template <typename Run>
  void ExpectTheSame(size_t size, const Run& run) {
    Buffer<float> floats(size);
    Buffer<BFloat16> halves(size);
    std::copy_n(g_.floats.get(), size, floats.get());
    std::copy_n(g_.halves.get(), size, halves.get());
    EXPECT_EQ(run(float{}, floats.get()), run(BFloat16{}, halves.get()));
    for (size_t i = 0; i < size; ++i) {
      ASSERT_EQ(float{BFloat16(floats.get()[i])}, float{halves.get()[i]}) << i;
    }
  }

  std::vector<float> Tile() {
    std::vector<float> tile(TileSize(kShape.c));
    for (size_t i = 0; i < tile.size(); ++i) {
      tile[i] = i < kShape.c ? static_cast<float>(random_() % 64) / 16 - 2 : tile[i - kShape.c];
    }
    return tile;
  }

  std::mt19937 random_{1};
  const size_t size_ = kShape.size();
  const Numbers x_{random_}, y_{random_}, g_{random_}, second_{random_};
  const Affine affine_{Tile(), Tile(), Tile()};
};

using Found = std::vector<std::vector<float>>;

TEST_F(BFloat16Kernels, NormaliseAsFloatOnesDo) {
  ExpectTheSame(size_, [&](auto type, auto*) {
    std::vector<float> sum(affine_.mean.size()), squares(sum.size());
    Moments(x_.Of(type), size_, affine_.mean, sum, squares);
    return Found{sum, squares};
  });
  for (const bool relu : {false, true}) {
    for (const bool residual : {false, true}) {
      ExpectTheSame(size_, [&](auto type, auto* out) {
        Normalise(x_.Of(type), residual ? y_.Of(type) : nullptr, size_, affine_, relu, out);
        return Found();
      });
    }
  }
}

TEST_F(BFloat16Kernels, DifferentiateAsFloatOnesDo) {
  const auto sums = [&] {
    return GradientSums{std::vector<float>(affine_.mean.size()),
                        std::vector<float>(affine_.mean.size())};
  };
  const Line line{Tile(), Tile()};
  for (const bool relu : {false, true}) {
    ExpectTheSame(size_, [&](auto type, auto*) {
      GradientSums found = sums();
      SumGradients(g_.Of(type), x_.Of(type), size_, affine_, relu, found);
      return Found{found.g, found.g_centred_x};
    });
    ExpectTheSame(size_, [&](auto type, auto* out) {
      InputGradient<decltype(type)>({.g = g_.Of(type), .x = x_.Of(type), .dx = out, .size = size_},
                                    affine_, relu, line);
      return Found();
    });
    for (const bool second : {false, true}) {
      ExpectTheSame(size_, [&](auto type, auto* g) {
        GradientSums found = sums();
        CombineAndSumGradients<decltype(type)>({.g = g,
                                                .second = second ? second_.Of(type) : nullptr,
                                                .y = relu ? y_.Of(type) : nullptr,
                                                .x = x_.Of(type),
                                                .size = size_},
                                               affine_, found);
        return Found{found.g, found.g_centred_x};
      });
      if (!relu && !second) continue;
      ExpectTheSame(size_, [&](auto type, auto* g) {
        CombineGradients(g, second ? second_.Of(type) : nullptr, relu ? y_.Of(type) : nullptr,
                         size_);
        return Found();
      });
    }
  }
}

TEST_F(BFloat16Kernels, PoolAsFloatOnesDo) {
  const size_t pooled = size_ / 4;
  ExpectTheSame(pooled, [&](auto type, auto* y) {
    PoolByTwo(x_.Of(type), kShape, y);
    return Found();
  });
  ExpectTheSame(size_, [&](auto type, auto* dx) {
    Buffer<decltype(type)> y(pooled);
    PoolByTwo(x_.Of(type), kShape, y.get());
    PoolByTwoGradient(x_.Of(type), y.get(), g_.Of(type), kShape, dx);
    return Found();
  });
}

TEST_F(BFloat16Kernels, ComeFromPlainMemoryAndGoThere) {
  std::vector<float> there(size_), back(size_);
  Buffer<BFloat16> nhwc(size_);
  PlainToNhwc(g_.floats.get(), kShape, nhwc.get());
  NhwcToPlain(nhwc.get(), kShape, back.data());
  EXPECT_TRUE(std::equal(back.begin(), back.end(), g_.floats.get()));
}

}  // namespace
}  // namespace grapevine::backend::onednn
