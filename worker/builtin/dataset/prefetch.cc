#include "worker/builtin/dataset/prefetch.h"

#include <algorithm>
#include <span>
#include <utility>

#include "base/check.h"
#include "worker/builtin/dataset/image_table.h"
#include "worker/train/permutation.h"

namespace grapevine::dataset {

Prefetch::Prefetch(const PrefetchOptions& options, const Dataset& dataset,
                   std::function<std::optional<train::Draw>()> source)
    : options_(options),
      dataset_(dataset),
      source_(std::move(source)),
      pool_(options.threads),
      ring_(options.depth) {
  for (PreparedBatch& batch : ring_) {
    batch.labels.resize(options_.batch_size);
    if (options_.placements) {
      batch.placements.resize(options_.batch_size);
    } else {
      batch.images.resize(options_.batch_size * dataset_.shape().elements());
    }
  }
}

Prefetch::~Prefetch() { Stop(); }

void Prefetch::Start() { thread_ = std::thread(&Prefetch::Run, this); }

void Prefetch::Stop() {
  {
    MutexLock lock(mutex_);
    stopped_ = true;
    changed_.NotifyAll();
  }
  if (thread_.joinable()) thread_.join();
}

const PreparedBatch* Prefetch::Next() {
  MutexLock lock(mutex_);
  while (ready_ == 0 && !interrupted_) changed_.Wait(mutex_);
  if (std::exchange(interrupted_, false)) return nullptr;
  return &ring_[first_];
}

const PreparedBatch* Prefetch::AfterNext() {
  MutexLock lock(mutex_);
  return ready_ < 2 ? nullptr : &ring_[(first_ + 1) % ring_.size()];
}

void Prefetch::Release() {
  MutexLock lock(mutex_);
  GRAPEVINE_CHECK(ready_ > 0);
  first_ = (first_ + 1) % ring_.size();
  --ready_;
  changed_.NotifyAll();
}

void Prefetch::Interrupt() {
  MutexLock lock(mutex_);
  interrupted_ = true;
  changed_.NotifyAll();
}

void Prefetch::Run() {
  while (true) {
    size_t slot = 0;
    {
      MutexLock lock(mutex_);
      while (ready_ == ring_.size() && !stopped_) changed_.Wait(mutex_);
      if (stopped_) return;
      slot = (first_ + ready_) % ring_.size();
    }
    // The slot stays the next free one without the lock: only this thread adds batches, and Release
    // does not change first_ + ready_.
    const std::optional<train::Draw> draw = source_();
    if (!draw.has_value()) return;
    Fill(*draw, ring_[slot]);
    MutexLock lock(mutex_);
    ++ready_;
    changed_.NotifyAll();
  }
}

void Prefetch::Fill(const train::Draw& draw, PreparedBatch& batch) {
  const int64_t samples = dataset_.size(Split::kTrain);
  const size_t elements = dataset_.shape().elements();
  const std::vector<int32_t>& order = OrderOf(draw.epoch);
  batch.draw = draw;
  batch.number = ++number_;
  batch.samples = train::BatchSamples(draw.batch, samples, options_.batch_size);
  GRAPEVINE_CHECK(draw.batch >= 0 && batch.samples > 0);
  const int32_t* const indices = order.data() + draw.batch * options_.batch_size;
  if (options_.placements) {
    const ImageTable& table = *dataset_.table();
    for (int64_t i = 0; i < batch.samples; ++i) {
      batch.placements[i] = table.Place(options_.seed, draw.epoch, indices[i]);
      batch.labels[i] = table.LabelOf(Split::kTrain, indices[i]);
    }
    return;
  }
  pool_.ParallelFor(batch.samples, [&](int64_t i) {
    const std::span<float> image(batch.images.data() + i * elements, elements);
    batch.labels[i] = dataset_.GetAugmented(options_.seed, draw.epoch, indices[i], image);
  });
}

const std::vector<int32_t>& Prefetch::OrderOf(int64_t epoch) {
  for (const Order& order : orders_) {
    if (order.epoch == epoch) return order.samples;
  }
  if (orders_.size() == 2) orders_.pop_front();
  orders_.push_back(
      {epoch, train::Permutation(options_.seed, epoch, dataset_.size(Split::kTrain))});
  return orders_.back().samples;
}

}  // namespace grapevine::dataset
