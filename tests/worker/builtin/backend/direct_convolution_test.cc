#include "worker/builtin/backend/onednn/direct_convolution.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <cmath>
#include <memory>
#include <random>
#include <vector>

#include "base/cpu.h"
#include "fmt/format.h"
#include "worker/builtin/backend/onednn/packed_gradient.h"
#include "worker/builtin/backend/onednn/winograd.h"

namespace grapevine::backend::onednn {
namespace {

constexpr int kThreads = 3;

// Of so many floats, with what the loops may run over behind them.
class Floats {
 public:
  Floats(size_t size, std::mt19937& random) : buffer_(size) {
    std::uniform_real_distribution<float> uniform(-1, 1);
    for (size_t i = 0; i < size + Buffer<float>::kOverrun; ++i) buffer_.get()[i] = uniform(random);
  }
  float* get() { return buffer_.get(); }
  float& operator[](size_t i) { return buffer_.get()[i]; }
  size_t size() const { return buffer_.size(); }

 private:
  Buffer<float> buffer_;
};

struct Operands {
  explicit Operands(const Geometry& geometry, std::mt19937& random)
      : g(geometry),
        outputs(PaddedOutputs(g.y.c)),
        x(g.x.size(), random),
        y(g.y.size(), random),
        weight(static_cast<size_t>(g.kernel) * g.kernel * g.x.c * outputs, random),
        bias(g.y.c, random),
        scratch(DirectScratch(g), random) {}

  // Calls visit(element of x, of the weights, of y) for each product.
  template <typename Visit>
  void ForEachProduct(Visit visit) const {
    for (int n = 0; n < g.y.n; ++n) {
      for (int pixel = 0; pixel < g.y.h * g.y.w; ++pixel) {
        const int h = pixel / g.y.w, w = pixel % g.y.w;
        for (int k = 0; k < g.kernel * g.kernel; ++k) {
          const int from_h = h * g.stride + k / g.kernel - g.padding;
          const int from_w = w * g.stride + k % g.kernel - g.padding;
          if (from_h < 0 || from_h >= g.x.h || from_w < 0 || from_w >= g.x.w) continue;
          for (int i = 0; i < g.x.c; ++i) {
            for (int o = 0; o < g.y.c; ++o) {
              visit(((static_cast<size_t>(n) * g.x.h + from_h) * g.x.w + from_w) * g.x.c + i,
                    (static_cast<size_t>(k) * g.x.c + i) * outputs + o,
                    (static_cast<size_t>(n) * g.y.h * g.y.w + pixel) * g.y.c + o);
            }
          }
        }
      }
    }
  }

  const Geometry g;
  const int outputs;
  Floats x, y, weight, bias, scratch;
};

Geometry Make(int n, int inputs, int height, int width, int outputs, int kernel, int stride,
              int padding) {
  const Shape x{n, inputs, height, width};
  const Shape y{n, outputs, (height + 2 * padding - kernel) / stride + 1,
                (width + 2 * padding - kernel) / stride + 1};
  return {x, y, kernel, stride, padding};
}

void ExpectNear(const std::vector<double>& want, Floats& got) {
  for (size_t i = 0; i < want.size(); ++i) {
    ASSERT_NEAR(got[i], want[i], 1e-4 * (1 + std::abs(want[i]))) << i << " of " << want.size();
  }
}

// Against the plainest loops, whatever ChooseDirect says of it.
void Check(const Geometry& g, std::mt19937& random) {
  SCOPED_TRACE(fmt::format("{} x {} x {} x {} to {}, kernel {}, stride {}, padding {}", g.x.n,
                           g.x.c, g.x.h, g.x.w, g.y.c, g.kernel, g.stride, g.padding));
  Operands of(g, random);
  std::vector<double> y(g.y.size()), dweight(of.weight.size()), dbias(g.y.c), dx(g.x.size());
  for (size_t i = 0; i < y.size(); ++i) {
    y[i] = of.bias[i % g.y.c];
    dbias[i % g.y.c] += of.y[i];
  }
  of.ForEachProduct([&](size_t ix, size_t iw, size_t iy) {
    y[iy] += of.x[ix] * of.weight[iw];
    dweight[iw] += of.x[ix] * of.y[iy];
    dx[ix] += of.y[iy] * of.weight[iw];
  });

  Floats got_weight(of.weight.size(), random), got_bias(g.y.c, random);
  ConvolutionWeightGradient(g, of.x.get(), of.y.get(), of.scratch.get(), got_weight.get(),
                            got_bias.get());
  for (size_t i = 0; i < dweight.size(); ++i) {  // what is behind the outputs is nobody's
    if (static_cast<int>(i % of.outputs) >= g.y.c) dweight[i] = got_weight[i];
  }
  ExpectNear(dweight, got_weight);
  ExpectNear(dbias, got_bias);

  if (g.kernel * g.x.c <= 32) {
    Floats got(g.x.size(), random);
    ConvolutionInputGradient(g, of.y.get(), of.weight.get(), of.scratch.get(), got.get());
    ExpectNear(dx, got);
  }
  for (const bool relu : {false, true}) {
    if (relu) {
      for (double& value : y) value = std::max(value, 0.0);
    }
    Floats got(g.y.size(), random);
    Convolve(g, of.x.get(), of.weight.get(), of.bias.get(), relu, of.scratch.get(), got.get());
    ExpectNear(y, got);
  }
}

TEST(DirectConvolution, AgreesWithPlainLoops) {
  if (!HasAvx2()) GTEST_SKIP() << "no AVX2";
  std::mt19937 random(1);
  Check(Make(2, 1, 28, 28, 6, 5, 1, 2), random);  // those of LeNet-5
  Check(Make(2, 6, 14, 14, 16, 5, 1, 0), random);
  Check(Make(2, 3, 9, 32, 16, 3, 1, 1), random);
  Check(Make(1, 16, 9, 17, 32, 3, 2, 1), random);
  Check(Make(1, 1, 1, 1, 1, 1, 1, 0), random);
  const auto up_to = [&](int most) { return 1 + static_cast<int>(random() % most); };
  for (int i = 0; i < 60; ++i) {
    const int kernel = up_to(5), outputs = random() % 2 == 0 ? up_to(8) : 16 * up_to(3);
    Check(Make(up_to(3), up_to(20), kernel + up_to(12), kernel + up_to(12), outputs, kernel,
               up_to(3), static_cast<int>(random() % 3)),
          random);
  }
}

// Edges on all sides, tiles that are not a multiple of what is done at a time, more inputs than
// outputs and fewer.
TEST(Winograd, AgreesWithPlainLoops) {
  if (!HasAvx2()) GTEST_SKIP() << "no AVX2";
  std::mt19937 random(3);
  for (const auto& [n, inputs, height, width, outputs] :
       {std::array{1, 16, 2, 2, 16}, std::array{2, 16, 32, 32, 16}, std::array{3, 32, 16, 16, 32},
        std::array{5, 64, 8, 8, 64}, std::array{1, 48, 4, 10, 16}, std::array{2, 16, 6, 2, 80}}) {
    const Geometry g = Make(n, inputs, height, width, outputs, 3, 1, 1);
    SCOPED_TRACE(fmt::format("{} x {} x {} x {} to {}", n, inputs, height, width, outputs));
    Operands of(g, random);
    std::vector<double> y(g.y.size()), dweight(of.weight.size()), dx(g.x.size());
    of.ForEachProduct([&](size_t ix, size_t iw, size_t iy) {
      y[iy] += of.x[ix] * of.weight[iw];
      dweight[iw] += of.x[ix] * of.y[iy];
      dx[ix] += of.y[iy] * of.weight[iw];
    });
    std::vector<std::unique_ptr<const Winograd>> ways;
    for (const int threads : {1, kThreads}) {
      ways.push_back(MakeWinogradAvx2(g, threads));
      if (HasAvx512()) ways.push_back(MakeWinogradAvx512(g, threads));
    }
    for (const auto& way : ways) {
      Floats scratch(way->scratch(), random);
      Floats got_y(y.size(), random), got_dweight(dweight.size(), random),
          got_dx(dx.size(), random);
      way->Convolve(of.x.get(), of.weight.get(), scratch.get(), got_y.get());
      ExpectNear(y, got_y);
      way->WeightGradient(of.x.get(), of.y.get(), scratch.get(), got_dweight.get());
      ExpectNear(dweight, got_dweight);
      way->InputGradient(of.y.get(), of.weight.get(), scratch.get(), got_dx.get());
      ExpectNear(dx, got_dx);
    }
  }
}

TEST(PackedGradient, AgreesWithPlainLoops) {
  if (!HasAvx2()) GTEST_SKIP() << "no AVX2";
  std::mt19937 random(4);
  std::vector<Geometry> all = {Make(1, 1, 1, 1, 4, 1, 1, 0),
                               Make(3, 3, 30, 26, 8, 7, 2, 3),     // several blocks of pixels
                               Make(1, 113, 4, 3, 260, 3, 2, 1)};  // threads share the columns
  const auto up_to = [&](int most) { return 1 + static_cast<int>(random() % most); };
  for (int i = 0; i < 30; ++i) {
    const int kernel = up_to(4);
    all.push_back(Make(up_to(3), up_to(40), kernel + up_to(14), kernel + up_to(14), 4 * up_to(3),
                       kernel, up_to(2), up_to(3) - 1));
  }
  for (const Geometry& g : all) {
    Operands of(g, random);
    std::vector<double> want(of.weight.size());
    of.ForEachProduct([&](size_t ix, size_t iw, size_t iy) { want[iw] += of.x[ix] * of.y[iy]; });
    for (const int threads : {1, kThreads, 200}) {
      SCOPED_TRACE(fmt::format("case {}, {} threads", &g - all.data(), threads));
      const PackedGradient packed(g, threads);
      const size_t run = packed.run(), used = static_cast<size_t>(g.kernel) * g.x.c;
      const Buffer<float> scratch(packed.scratch());
      Floats got(run * g.kernel * g.y.c, random);
      packed.Compute(of.x.get(), of.y.get(), scratch.get(), got.get());
      for (size_t i = 0; i < got.size(); ++i) {
        if (i % run >= used) continue;
        const size_t row = i / run % g.kernel, output = i / run / g.kernel;
        ASSERT_NEAR(got[i], want[(row * used + i % run) * of.outputs + output], 1e-3) << i;
      }
    }
  }
}

TEST(Winograd, IsForWhatItCanDo) {
  EXPECT_TRUE(SuitsWinograd(Make(2, 16, 32, 32, 16, 3, 1, 1), 1));
  EXPECT_FALSE(SuitsWinograd(Make(1, 16, 16, 16, 16, 3, 1, 1), 2));
  EXPECT_FALSE(SuitsWinograd(Make(32, 512, 32, 32, 512, 3, 1, 1), 5));
  EXPECT_FALSE(SuitsWinograd(Make(2, 16, 32, 32, 16, 3, 2, 1), 1));
  EXPECT_FALSE(SuitsWinograd(Make(2, 16, 32, 32, 16, 3, 1, 0), 1));
  EXPECT_FALSE(SuitsWinograd(Make(2, 16, 32, 32, 16, 5, 1, 2), 1));
  EXPECT_FALSE(SuitsWinograd(Make(2, 16, 31, 32, 16, 3, 1, 1), 1));
  EXPECT_FALSE(SuitsWinograd(Make(2, 16, 32, 31, 16, 3, 1, 1), 1));
  EXPECT_FALSE(SuitsWinograd(Make(2, 3, 32, 32, 16, 3, 1, 1), 1));
  EXPECT_FALSE(SuitsWinograd(Make(2, 16, 32, 32, 8, 3, 1, 1), 1));
  EXPECT_FALSE(SuitsWinograd(Make(2, 16, 2, 2, 16, 3, 1, 1), 1));
}

// A bias is optional, and so is its gradient.
TEST(DirectConvolution, WorksWithoutABias) {
  if (!HasAvx2()) GTEST_SKIP() << "no AVX2";
  std::mt19937 random(2);
  Operands of(Make(1, 2, 4, 4, 16, 3, 1, 1), random);
  std::vector<double> y(of.g.y.size());
  of.ForEachProduct([&](size_t ix, size_t iw, size_t iy) { y[iy] += of.x[ix] * of.weight[iw]; });
  Floats got(of.g.y.size(), random);
  Convolve(of.g, of.x.get(), of.weight.get(), nullptr, false, of.scratch.get(), got.get());
  ExpectNear(y, got);
  Floats dweight(of.weight.size(), random);
  ConvolutionWeightGradient(of.g, of.x.get(), of.y.get(), of.scratch.get(), dweight.get(), nullptr);
  std::vector<double> want(of.weight.size());
  of.ForEachProduct([&](size_t ix, size_t iw, size_t iy) { want[iw] += of.x[ix] * of.y[iy]; });
  ExpectNear(want, dweight);
}

TEST(DirectConvolution, IsForOneThread) {
  EXPECT_TRUE(ChooseDirect(Make(2, 6, 14, 14, 16, 5, 1, 0), 1).forward);
  EXPECT_TRUE(ChooseDirect(Make(2, 6, 14, 14, 16, 5, 1, 0), 1).weight_gradient);
  EXPECT_FALSE(ChooseDirect(Make(2, 6, 14, 14, 16, 5, 1, 0), 2).forward);
  EXPECT_FALSE(ChooseDirect(Make(2, 6, 14, 14, 16, 5, 1, 0), 2).weight_gradient);
}

}  // namespace
}  // namespace grapevine::backend::onednn
