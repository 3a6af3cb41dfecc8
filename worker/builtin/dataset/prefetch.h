#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <thread>
#include <vector>

#include "base/mutex.h"
#include "base/thread_pool.h"
#include "worker/builtin/dataset/dataset.h"
#include "worker/builtin/dataset/placement.h"
#include "worker/train/draw.h"

namespace grapevine::dataset {

// A batch ready to train on, augmented.
struct PreparedBatch {
  train::Draw draw;
  uint64_t number = 0;  // 1 for the first one
  int64_t samples = 0;
  std::vector<float> images;          // samples x shape, at the start of a buffer for a whole batch
  std::vector<int32_t> labels;        // likewise
  std::vector<Placement> placements;  // likewise, in place of images if the options say so
};

struct PrefetchOptions {
  int64_t batch_size = 32;
  uint64_t seed = 1;        // of permutations and augmentation
  int32_t depth = 3;        // batches in memory, including the one in training
  int32_t threads = 1;      // that prepare the samples of a batch
  bool placements = false;  // in place of images; for a dataset with a table
};

// A thread that prepares batches ahead of the trainer, in the order that the source names them;
// further threads can help with each batch. All buffers are allocated at the start, so it is never
// more than `depth` batches ahead.
//
// Thread-safe; Next, AfterNext and Release are for one consumer.
class Prefetch {
 public:
  // `source` is called on the thread and may wait for the next draw; nullopt ends it.
  Prefetch(const PrefetchOptions& options, const Dataset& dataset,
           std::function<std::optional<train::Draw>()> source);
  ~Prefetch();  // stops first
  Prefetch(const Prefetch&) = delete;
  Prefetch& operator=(const Prefetch&) = delete;

  void Start();

  // Ends and joins the thread. The source must have been told to return first. Idempotent.
  void Stop();

  // Waits for the next batch, which is valid until Release. Returns null once after Interrupt.
  const PreparedBatch* Next();
  // The batch after that one, valid until its own Release; null if it is not ready yet.
  const PreparedBatch* AfterNext();
  void Release();

  // Makes the Next under way return null, or else the next call of it.
  void Interrupt();

 private:
  void Run();
  void Fill(const train::Draw& draw, PreparedBatch& batch);
  const std::vector<int32_t>& OrderOf(int64_t epoch);

  const PrefetchOptions options_;
  const Dataset& dataset_;
  const std::function<std::optional<train::Draw>()> source_;
  std::thread thread_;

  // Used by the thread only.
  ThreadPool pool_;
  uint64_t number_ = 0;
  // The permutations in use: at most two, since a lease can span epochs.
  struct Order {
    int64_t epoch;
    std::vector<int32_t> samples;
  };
  std::deque<Order> orders_;

  Mutex mutex_;
  CondVar changed_;
  // A ring: [first_, first_ + ready_) are ready, of which the consumer may hold the first. The
  // thread fills the one after them without the lock.
  std::vector<PreparedBatch> ring_;
  size_t first_ ABSL_GUARDED_BY(mutex_) = 0;
  size_t ready_ ABSL_GUARDED_BY(mutex_) = 0;
  bool interrupted_ ABSL_GUARDED_BY(mutex_) = false;
  bool stopped_ ABSL_GUARDED_BY(mutex_) = false;
};

}  // namespace grapevine::dataset
