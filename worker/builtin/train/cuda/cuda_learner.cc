#include "worker/builtin/train/cuda/cuda_learner.h"

#include <algorithm>
#include <array>
#include <cstddef>
#include <limits>
#include <span>
#include <utility>
#include <vector>

#include "base/check.h"
#include "base/thread_pool.h"
#include "worker/builtin/backend/cuda/operations.h"
#include "worker/builtin/backend/element.h"
#include "worker/builtin/dataset/image_table.h"
#include "worker/builtin/nn/network.h"
#include "worker/builtin/train/cuda/training_kernels.h"
#include "worker/builtin/train/sgd_step.h"

namespace grapevine::train::cuda {
namespace {

using backend::BFloat16;
using backend::Mode;
using backend::cuda::Buffer;
using backend::cuda::Device;
using backend::cuda::DeviceStore;
using backend::cuda::GpuGroup;
using backend::cuda::NhwcTensor;
using backend::cuda::PinnedBuffer;
using backend::cuda::Precision;
using backend::cuda::Recording;
using backend::cuda::Shared;
using backend::cuda::SharedOf;

// The pixels of all training samples, one after the other, or the error of a file.
absl::StatusOr<std::vector<uint8_t>> PixelsOf(const dataset::ImageTable& table) {
  const size_t elements = table.shape().elements();
  std::vector<uint8_t> pixels(elements * table.size(dataset::Split::kTrain));
  for (int64_t i = 0; i < table.size(dataset::Split::kTrain); ++i) {
    absl::Status read = table.ReadPixels(dataset::Split::kTrain, i,
                                         std::span(pixels).subspan(i * elements, elements));
    if (!read.ok()) return read;
  }
  return pixels;
}

// A data set in GPU memory. Thread-compatible.
class TableOnGpu {
 public:
  TableOnGpu(const dataset::ImageTable& table, std::span<const uint8_t> pixels, Device& device)
      : pixels_(pixels.size(), device),
        factor_(table.factor().size(), device),
        offset_(table.offset().size(), device) {
    device.Copy(pixels.data(), pixels_.get(), pixels.size());
    device.Copy(table.factor().data(), factor_.get(), table.factor().size_bytes());
    device.Copy(table.offset().data(), offset_.get(), table.offset().size_bytes());
  }

  ImageBytes images() const { return {pixels_.get(), factor_.get(), offset_.get()}; }

 private:
  const Buffer<uint8_t> pixels_;
  const Buffer<float> factor_, offset_;
};

// A batch on its way to the GPU: its labels and, for each sample, an image or the placement of one.
// While one batch is computed, the next is fetched into another slot. Thread-compatible.
class Slot {
 public:
  Slot(size_t sample_bytes, int samples, Device& device)
      : sample_bytes_(sample_bytes),
        samples_(sample_bytes * samples, device),
        labels_(samples, device),
        samples_on_gpu_(sample_bytes * samples, device),
        labels_on_gpu_(samples, device) {}

  // Fetches the samples from `first` on, unless they are there already. `fetcher` copies while the
  // GPU computes.
  void Fetch(const TrainingBatch& batch, size_t first, int samples, Device& fetcher) {
    if (batch.number != 0 && batch.number == number_) return;
    number_ = batch.number;
    const std::span<const std::byte> all =
        batch.placements.empty() ? std::as_bytes(batch.images) : std::as_bytes(batch.placements);
    GRAPEVINE_CHECK(all.size() == sample_bytes_ * batch.n());
    const size_t bytes = sample_bytes_ * samples;
    std::ranges::copy(all.subspan(sample_bytes_ * first, bytes), samples_.get());
    std::ranges::copy(batch.labels.subspan(first, samples), labels_.get());
    fetcher.Copy(samples_.get(), samples_on_gpu_.get(), bytes);
    fetcher.Copy(labels_.get(), labels_on_gpu_.get(), sizeof(int32_t) * samples);
    fetcher.Wait();
  }

  // In GPU memory.
  const float* images() const { return reinterpret_cast<const float*>(samples_on_gpu_.get()); }
  const dataset::Placement* placements() const {
    return reinterpret_cast<const dataset::Placement*>(samples_on_gpu_.get());
  }
  const int32_t* labels() const { return labels_on_gpu_.get(); }

 private:
  const size_t sample_bytes_;
  uint64_t number_ = 0;
  const PinnedBuffer<std::byte> samples_;
  const PinnedBuffer<int32_t> labels_;
  const Buffer<std::byte> samples_on_gpu_;
  const Buffer<int32_t> labels_on_gpu_;
};

// How many samples of a batch each GPU gets: as equal as possible, but never a single one.
std::vector<int> SharesOf(int samples, size_t gpus) {
  const int sharing = std::min(static_cast<int>(gpus), samples / 2);
  std::vector<int> shares(gpus);
  for (int i = 0; i < sharing; ++i) shares[i] = samples / sharing + (i < samples % sharing ? 1 : 0);
  return shares;
}

// Each GPU's part of a step: from the weights to the gradient of its share of the batch.
// Thread-compatible.
template <typename T>
class Branch {
 public:
  static constexpr int kSlots = 2;

  // `own_model` is null if the model belongs to the caller, and `table` if images are given.
  Branch(nn::Model& model, std::unique_ptr<nn::Model> own_model, Teacher teacher,
         std::unique_ptr<TableOnGpu> table)
      : own_model_(std::move(own_model)),
        model_(model),
        shared_(SharedOf<T>(*teacher.backend)),
        fetcher_(std::move(teacher.fetcher)),
        table_(std::move(table)),
        slots_{MakeSlot(), MakeSlot()},
        losses_(model.batch_size(), shared_.device),
        weights_(model.layout().size, shared_.device),
        flat_(model.layout().size + 1, shared_.device) {
    shared_.Scratch(std::max(JudgeScratch(), static_cast<size_t>(model.batch_size()) * classes()));
  }

  int classes() const { return model_.ForTraining(model_.batch_size()).logits_shape().c; }
  Shared<T>& shared() { return shared_; }
  float* weights() const { return weights_.get(); }
  // Gradients, then statistics, then the loss. Gradients and loss are shares of the whole batch's.
  float* flat() const { return flat_.get(); }

  void Fetch(int slot, const TrainingBatch& batch, size_t first, int samples) {
    slots_[slot].Fetch(batch, first, samples, *fetcher_);
  }

  // `all`: samples of the whole batch.
  void Differentiate(int slot, int samples, int all) {
    if (all == recorded_for_ && recorded_[slot] != nullptr) {
      recorded_[slot]->Play();
    } else if (samples > 0) {
      Enqueue(slots_[slot], samples, all);
    } else {
      Clear(shared_.device.stream(), flat_.get(), flat_.size());
    }
  }

  // Records the work for whole batches. REQUIRES: one has been differentiated.
  void Record(int all) {
    recorded_for_ = all;
    for (int slot = 0; slot < kSlots; ++slot) {
      recorded_[slot] =
          shared_.device.Record([&] { Enqueue(slots_[slot], model_.batch_size(), all); });
    }
  }

 private:
  Slot MakeSlot() {
    const Shape images = model_.ForTraining(model_.batch_size()).image_shape();
    const size_t sample =
        table_ != nullptr ? sizeof(dataset::Placement) : images.size() / images.n * sizeof(float);
    return {sample, images.n, shared_.device};
  }

  void Enqueue(const Slot& slot, int samples, int all) {
    Device& device = shared_.device;
    const store::ParameterLayout& layout = model_.layout();
    shared_.CopyTogether([&] { model_.LoadWeights({weights_.get(), layout.size}); });
    nn::Network& network = model_.ForTraining(samples);
    auto& images = static_cast<NhwcTensor<T>&>(network.images());
    if (table_ != nullptr) {
      PlaceImages(device.stream(), table_->images(), slot.placements(), images.shape(),
                  images.values());
    } else {
      images.Write({slot.images(), images.shape().size()});
    }
    network.Forward(Mode::kTraining);

    auto& logits = static_cast<NhwcTensor<T>&>(network.logits());
    Buffer<T> gradient = shared_.pool.Take(logits.shape().size());
    SoftmaxCrossEntropy(device.stream(), logits.values(), logits.shape(), slot.labels(), all,
                        losses_.get(), gradient.get());
    logits.GiveGradient(0, std::move(gradient));
    network.Backward();

    float* const statistics = flat_.get() + layout.trained_size;
    shared_.CopyTogether([&] {
      network.ReadGradients({flat_.get(), layout.trained_size});
      network.ReadStatistics({statistics, layout.size - layout.trained_size});
    });
    Sum(device.stream(), losses_.get(), samples, shared_.Scratch(JudgeScratch()),
        flat_.get() + layout.size);
  }

  const std::unique_ptr<nn::Model> own_model_;
  nn::Model& model_;
  Shared<T>& shared_;
  const std::unique_ptr<Device> fetcher_;
  const std::unique_ptr<TableOnGpu> table_;  // null if images are given
  std::array<Slot, kSlots> slots_;
  std::array<std::unique_ptr<Recording>, kSlots> recorded_;  // null if it cannot be recorded
  int recorded_for_ = 0;                                     // samples of the whole batch
  const Buffer<float> losses_;
  const Buffer<float> weights_;
  const Buffer<float> flat_;
};

// Lives on the trainer thread.
template <typename T>
class CudaLearner final : public Learner {
 public:
  using Branches = std::vector<std::unique_ptr<Branch<T>>>;

  CudaLearner(const LearnerOptions& options, const nn::Model& model, DeviceStore& store,
              Branches branches, std::unique_ptr<GpuGroup> group)
      : batch_size_(model.batch_size() * static_cast<int>(branches.size())),
        classes_(branches[0]->classes()),
        store_(store),
        branches_(std::move(branches)),
        group_(std::move(group)),
        pool_(static_cast<int>(branches_.size())),
        device_(branches_[0]->shared().device),
        learning_rates_(Branch<T>::kSlots, device_),
        verdicts_(Branch<T>::kSlots, device_),
        learning_rate_on_gpu_(1, device_),
        verdict_on_gpu_(1, device_),
        recent_norm_(1, device_) {
    const store::ParameterLayout& layout = model.layout();
    sgd_ = {.flat = branches_[0]->flat(),
            .verdict = verdict_on_gpu_.get(),
            .learning_rate = learning_rate_on_gpu_.get(),
            .weights = store.weights(),
            .velocity = store.momentum(),
            .ranges = {layout.decayed_size, layout.trained_size, layout.size},
            .momentum = options.sgd.momentum,
            .weight_decay = options.sgd.weight_decay,
            .nesterov = options.sgd.nesterov,
            .statistics_share = kStatisticsShare};
    Clear(device_.stream(), recent_norm_.get(), 1);
    limit_.max_norm = static_cast<float>(options.max_gradient_norm.value_or(0));
    if (options.relative_limit) limit_.recent_norm = recent_norm_.get();
    for (const auto& branch : branches_) {
      weights_.push_back(branch->weights());
      gradients_.push_back(branch->flat());
      losses_.push_back(branch->flat() + layout.size);
    }
  }

  // Does a first step, which changes nothing since its learning rate is not finite. It allocates
  // what gradients need, while that may still fail and before steps are recorded.
  void Warm(size_t image_size, bool placed) {
    learning_rates_.get()[0] = std::numeric_limits<float>::quiet_NaN();
    const std::vector<float> images(placed ? 0 : image_size * batch_size_);
    const std::vector<dataset::Placement> placements(placed ? batch_size_ : 0);
    const std::vector<int32_t> labels(batch_size_);
    FetchInto(0, {.images = images, .labels = labels, .placements = placements});
    Enqueue(0, batch_size_);
    device_.Wait();
    if (group_ != nullptr) {
      for (const auto& branch : branches_) branch->Record(batch_size_);
      return;
    }
    for (int slot = 0; slot < Branch<T>::kSlots; ++slot) {
      whole_[slot] = device_.Record([&] { Enqueue(slot, batch_size_); });
    }
  }

  bool works_ahead() const override { return true; }

  void Begin(const TrainingBatch& batch, double learning_rate) override {
    GRAPEVINE_CHECK(under_way_ < Branch<T>::kSlots);
    for (int32_t label : batch.labels) GRAPEVINE_CHECK(label >= 0 && label < classes_);
    FetchInto(next_, batch);
    learning_rates_.get()[next_] = static_cast<float>(learning_rate);
    read_at_[next_] = store_.mixes();
    if (batch.n() == batch_size_ && whole_[next_] != nullptr) {
      whole_[next_]->Play();
    } else {
      Enqueue(next_, batch.n());
    }
    device_.Mark(next_);
    next_ = 1 - next_;
    ++under_way_;
  }

  void Fetch(const TrainingBatch& next) override {
    GRAPEVINE_CHECK(under_way_ < Branch<T>::kSlots);
    FetchInto(next_, next);
  }

  StepOutcome End() override {
    GRAPEVINE_CHECK(under_way_ > 0);
    const int slot = under_way_ == 1 ? 1 - next_ : next_;
    device_.Await(slot);
    --under_way_;
    const StepVerdict& verdict = verdicts_.get()[slot];
    return {.loss = verdict.loss,
            .applied = verdict.doubt == 0,
            .staleness = store_.mixes() - read_at_[slot]};
  }

 private:
  void FetchInto(int slot, const TrainingBatch& batch) {
    const std::vector<int> shares = SharesOf(batch.n(), branches_.size());
    pool_.ParallelFor(static_cast<int64_t>(branches_.size()), [&](int64_t i) {
      size_t first = 0;
      for (int64_t before = 0; before < i; ++before) first += shares[before];
      if (shares[i] > 0) branches_[i]->Fetch(slot, batch, first, shares[i]);
    });
  }

  void Enqueue(int slot, int samples) {
    const FlatRanges& ranges = sgd_.ranges;
    device_.Copy(learning_rates_.get() + slot, learning_rate_on_gpu_.get(), sizeof(float));
    // What others add during the step counts for the next one.
    device_.Copy(store_.weights(), weights_[0], ranges.size * sizeof(float));
    if (group_ != nullptr) group_->Spread(weights_, ranges.size);
    const std::vector<int> shares = SharesOf(samples, branches_.size());
    for (size_t i = 0; i < branches_.size(); ++i) {
      branches_[i]->Differentiate(slot, shares[i], samples);
    }
    if (group_ != nullptr) {
      group_->Sum(gradients_, ranges.trained);
      group_->Sum(losses_, 1);
    }
    Judge(device_.stream(), sgd_.flat, ranges, learning_rate_on_gpu_.get(), limit_,
          branches_[0]->shared().Scratch(JudgeScratch()), verdict_on_gpu_.get());
    ApplySgd(device_.stream(), sgd_);
    device_.Copy(verdict_on_gpu_.get(), verdicts_.get() + slot, sizeof(StepVerdict));
  }

  const int batch_size_;
  const int classes_;
  DeviceStore& store_;
  const Branches branches_;
  const std::unique_ptr<GpuGroup> group_;  // null for one GPU
  ThreadPool pool_;
  Device& device_;                                                   // of the first GPU
  int next_ = 0;                                                     // the slot of the next step
  int under_way_ = 0;                                                // steps
  std::array<std::unique_ptr<Recording>, Branch<T>::kSlots> whole_;  // of a single GPU's steps
  // On the host, by slot.
  std::array<uint64_t, Branch<T>::kSlots> read_at_{};  // exchanges mixed in before the step
  const PinnedBuffer<float> learning_rates_;
  const PinnedBuffer<StepVerdict> verdicts_;
  // On the first GPU.
  const Buffer<float> learning_rate_on_gpu_;
  const Buffer<StepVerdict> verdict_on_gpu_;
  const Buffer<float> recent_norm_;
  SgdOperands sgd_;
  NormLimit limit_;
  // One on each GPU.
  std::vector<float*> weights_, gradients_, losses_;
};

template <typename T>
absl::StatusOr<std::unique_ptr<Learner>> Make(const LearnerOptions& options, nn::Model& model,
                                              DeviceStore& store, std::vector<Teacher> teachers,
                                              std::unique_ptr<GpuGroup> group) {
  std::vector<uint8_t> pixels;
  if (options.table != nullptr) {
    auto read = PixelsOf(*options.table);
    if (!read.ok()) return read.status();
    pixels = *std::move(read);
  }
  const std::vector<int> last = SharesOf(options.last_batch, teachers.size());
  typename CudaLearner<T>::Branches branches;
  for (size_t i = 0; i < teachers.size(); ++i) {
    std::unique_ptr<nn::Model> copy;
    if (i > 0) {
      auto made = model.CopyOn(*teachers[i].backend);
      if (!made.ok()) return made.status();
      copy = *std::move(made);
    }
    nn::Model& its = i == 0 ? model : *copy;
    if (last[i] > 0 && last[i] < its.batch_size()) {
      absl::Status prepared = its.Prepare(last[i]);
      if (!prepared.ok()) return prepared;
    }
    std::unique_ptr<TableOnGpu> table;
    if (options.table != nullptr) {
      table = std::make_unique<TableOnGpu>(*options.table, pixels,
                                           SharedOf<T>(*teachers[i].backend).device);
    }
    branches.push_back(std::make_unique<Branch<T>>(its, std::move(copy), std::move(teachers[i]),
                                                   std::move(table)));
  }
  auto learner = std::make_unique<CudaLearner<T>>(options, model, store, std::move(branches),
                                                  std::move(group));
  const Shape images = model.ForTraining(model.batch_size()).image_shape();
  learner->Warm(images.size() / images.n, options.table != nullptr);
  return learner;
}

}  // namespace

absl::StatusOr<std::unique_ptr<Learner>> MakeLearner(const LearnerOptions& options,
                                                     nn::Model& model, DeviceStore& store,
                                                     Precision precision,
                                                     std::vector<Teacher> teachers,
                                                     std::unique_ptr<GpuGroup> group) {
  if (precision == Precision::kBFloat16) {
    return Make<BFloat16>(options, model, store, std::move(teachers), std::move(group));
  }
  return Make<float>(options, model, store, std::move(teachers), std::move(group));
}

}  // namespace grapevine::train::cuda
