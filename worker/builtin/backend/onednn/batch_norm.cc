#include <algorithm>
#include <array>
#include <cmath>
#include <utility>
#include <vector>

#include "base/check.h"
#include "worker/builtin/backend/element.h"
#include "worker/builtin/backend/onednn/kernels.h"
#include "worker/builtin/backend/onednn/operations.h"
#include "worker/builtin/backend/onednn/threads.h"

namespace grapevine::backend::onednn {
namespace {

// Uses our own kernels, since a third of ResNet-20's memory traffic passes through here: only if
// the sum and max(0, ·) are fused in both directions does each pass touch each byte once. Forward
// reads x twice, for the moments and for the result; Backward reads x and the gradient twice, for
// the sums and for the result.
//
// Thread-compatible.
template <typename T>
class BatchNorm final : public Operation {
 public:
  BatchNorm(NhwcTensor<T>& x, NhwcTensor<T>* residual, const BatchNormOptions& options, int threads)
      : x_(x),
        consumer_(x.AddConsumer()),
        residual_(residual),
        residual_consumer_(residual ? residual->AddConsumer() : 0),
        y_(x.shape(), true, x.pool()),
        options_(options),
        channels_(x.shape().c),
        tile_(TileSize(x.shape().c)),
        sums_(threads) {
    for (auto* values : {&scale_, &shift_, &running_mean_, &running_variance_, &mean_, &variance_,
                         &scale_gradient_, &shift_gradient_}) {
      values->resize(channels_);
    }
    for (auto* values :
         {&centre_, &affine_.mean, &affine_.factor, &affine_.shift, &line_.slope, &line_.offset}) {
      values->resize(tile_);
    }
    for (GradientSums& sums : sums_) {
      sums.g.resize(tile_);
      sums.g_centred_x.resize(tile_);
    }
  }

  Tensor& output() override { return y_; }

  void Load(std::span<const std::span<const float>> parameters) noexcept override {
    GRAPEVINE_CHECK(parameters.size() == 4);
    const std::array targets = {&scale_, &shift_, &running_mean_, &running_variance_};
    for (size_t i = 0; i < targets.size(); ++i) {
      std::copy(parameters[i].begin(), parameters[i].end(), targets[i]->begin());
    }
    // Averaging with peers while both change it can leave a small variance below zero.
    for (float& variance : running_variance_) variance = std::max(variance, 0.0f);
  }

  void ReadGradients(std::span<const std::span<float>> gradients) const noexcept override {
    GRAPEVINE_CHECK(gradients.size() == 2);
    std::copy(scale_gradient_.begin(), scale_gradient_.end(), gradients[0].begin());
    std::copy(shift_gradient_.begin(), shift_gradient_.end(), gradients[1].begin());
  }

  void ReadStatistics(std::span<float> mean, std::span<float> variance) const noexcept override {
    std::copy(mean_.begin(), mean_.end(), mean.begin());
    const auto count = static_cast<float>(Count());
    for (size_t c = 0; c < channels_; ++c) variance[c] = variance_[c] * (count / (count - 1));
  }

  void Forward(Mode mode) noexcept override {
    if (mode == Mode::kTraining) Measure();
    const std::vector<float>& mean = mode == Mode::kTraining ? mean_ : running_mean_;
    const std::vector<float>& variance = mode == Mode::kTraining ? variance_ : running_variance_;
    for (size_t c = 0; c < channels_; ++c) {
      affine_.mean[c] = mean[c];
      affine_.factor[c] = scale_[c] / std::sqrt(variance[c] + options_.epsilon);
      affine_.shift[c] = shift_[c];
    }
    Repeat(affine_.mean);
    Repeat(affine_.factor);
    Repeat(affine_.shift);
    ForEachRange([&](int, size_t begin, size_t size) {
      Normalise<T>(x_.values() + begin, residual_ ? residual_->values() + begin : nullptr, size,
                   affine_, options_.relu, y_.values() + begin);
    });
  }

  void Backward() noexcept override {
    std::array<Buffer<T>, 2> gradients = y_.TakeGradients();
    Buffer<T>& g = gradients[0];
    const size_t size = x_.shape().size();

    // Without a residual nobody needs the masked gradient, and the mask follows from x again.
    const bool combine = residual_ != nullptr || !gradients[1].empty();
    const bool relu_from_x = options_.relu && !combine;
    ForEachRange([&](int part, size_t begin, size_t count) {
      GradientSums& sums = Cleared(part);
      if (combine) {
        CombineAndSumGradients<T>(
            {.g = g.get() + begin,
             .second = gradients[1].empty() ? nullptr : gradients[1].get() + begin,
             .y = options_.relu ? y_.values() + begin : nullptr,
             .x = x_.values() + begin,
             .size = count},
            affine_, sums);
      } else {
        SumGradients(g.get() + begin, x_.values() + begin, count, affine_, relu_from_x, sums);
      }
    });
    Differentiate();

    Buffer<T> dx;
    if (residual_ == nullptr) {
      std::swap(dx, g);  // in place
    } else {
      dx = !gradients[1].empty() ? std::move(gradients[1]) : x_.pool().Take(size);
    }
    const T* from = residual_ == nullptr ? dx.get() : g.get();
    if (x_.has_gradient()) {
      ForEachRange([&](int, size_t begin, size_t count) {
        InputGradient<T>(
            {.g = from + begin, .x = x_.values() + begin, .dx = dx.get() + begin, .size = count},
            affine_, relu_from_x, line_);
      });
      x_.GiveGradient(consumer_, std::move(dx));
    } else {
      x_.pool().Give(std::move(dx));
    }
    if (residual_ != nullptr && residual_->has_gradient()) {
      residual_->GiveGradient(residual_consumer_, std::move(g));
    } else {
      x_.pool().Give(std::move(g));
    }
    x_.pool().Give(std::move(gradients[1]));
  }

 private:
  // Repeats the first channels_ values through the tile.
  void Repeat(std::vector<float>& tile) const {
    for (size_t i = channels_; i < tile_; ++i) tile[i] = tile[i - channels_];
  }

  // Calls visit(part, first element, elements) for each thread's share of the tiles.
  template <typename Visit>
  void ForEachRange(const Visit& visit) const {
    const size_t size = x_.shape().size(), tiles = (size + tile_ - 1) / tile_, parts = sums_.size();
    ForEachPart(static_cast<int>(parts), [&](int part) {
      const size_t begin = std::min(size, tiles * part / parts * tile_);
      visit(part, begin, std::min(size, tiles * (part + 1) / parts * tile_) - begin);
    });
  }

  GradientSums& Cleared(int part) {
    std::ranges::fill(sums_[part].g, 0.0f);
    std::ranges::fill(sums_[part].g_centred_x, 0.0f);
    return sums_[part];
  }

  // The sum of one channel over all parts.
  double Fold(std::vector<float> GradientSums::* of, size_t channel) const {
    double sum = 0;
    for (const GradientSums& part : sums_) {
      for (size_t i = channel; i < tile_; i += channels_) sum += (part.*of)[i];
    }
    return sum;
  }

  double Count() const { return static_cast<double>(x_.shape().size()) / channels_; }

  // Mean and variance of the batch, in one pass. One of the values is subtracted first, since a
  // large mean would cost the sum of squares its precision.
  void Measure() {
    std::copy_n(x_.values(), channels_, centre_.begin());
    Repeat(centre_);
    // Borrows the gradients' sums: Backward clears them before it uses them.
    ForEachRange([&](int part, size_t begin, size_t size) {
      GradientSums& sums = Cleared(part);
      Moments(x_.values() + begin, size, centre_, sums.g, sums.g_centred_x);
    });
    for (size_t c = 0; c < channels_; ++c) {
      const double offset = Fold(&GradientSums::g, c) / Count();
      mean_[c] = static_cast<float>(centre_[c] + offset);
      variance_[c] = static_cast<float>(
          std::max(0.0, Fold(&GradientSums::g_centred_x, c) / Count() - offset * offset));
    }
  }

  // Gradients of scale and shift from the sums, and the line of dx = g · factor + (x − mean) ·
  // slope + offset: factor · (g − mean(g) − x̂ · mean(g · x̂)) with x̂ = (x − mean) / deviation.
  void Differentiate() {
    for (size_t c = 0; c < channels_; ++c) {
      const double inverse = 1 / std::sqrt(static_cast<double>(variance_[c]) + options_.epsilon);
      const double sum = Fold(&GradientSums::g, c);
      const double sum_normalised = Fold(&GradientSums::g_centred_x, c) * inverse;
      const double factor = affine_.factor[c];
      shift_gradient_[c] = static_cast<float>(sum);
      scale_gradient_[c] = static_cast<float>(sum_normalised);
      line_.slope[c] = static_cast<float>(-factor * inverse * sum_normalised / Count());
      line_.offset[c] = static_cast<float>(-factor * sum / Count());
    }
    Repeat(line_.slope);
    Repeat(line_.offset);
  }

  NhwcTensor<T>& x_;
  const int consumer_;
  NhwcTensor<T>* const residual_;
  const int residual_consumer_;
  NhwcTensor<T> y_;
  const BatchNormOptions options_;
  const size_t channels_;
  const size_t tile_;
  std::vector<float> scale_, shift_, running_mean_, running_variance_;
  std::vector<float> mean_, variance_;  // of the batch
  std::vector<float> scale_gradient_, shift_gradient_;
  // Tiles.
  std::vector<float> centre_;
  Affine affine_;  // of the last Forward
  Line line_;
  std::vector<GradientSums> sums_;  // of each thread
};

}  // namespace

template <typename T>
std::unique_ptr<Operation> MakeBatchNorm(NhwcTensor<T>& x, NhwcTensor<T>* residual,
                                         const BatchNormOptions& options, int threads) {
  return std::make_unique<BatchNorm<T>>(x, residual, options, threads);
}

template std::unique_ptr<Operation> MakeBatchNorm(NhwcTensor<float>&, NhwcTensor<float>*,
                                                  const BatchNormOptions&, int);
template std::unique_ptr<Operation> MakeBatchNorm(NhwcTensor<BFloat16>&, NhwcTensor<BFloat16>*,
                                                  const BatchNormOptions&, int);

}  // namespace grapevine::backend::onednn
