#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>

#include "absl/status/statusor.h"
#include "api/batch_range.h"
#include "worker/driver/script_state.h"
#include "worker/script/mapped_file.h"
#include "worker/script/script_link.h"
#include "worker/store/parameter_layout.h"

namespace grapevine::script {

// What a script trains, and on how much data, as it tells the sidecar before its first batch.
//
// Immutable, except for the content of the buffer.
struct ScriptModel {
  store::ParameterLayout layout;  // of the tensors that members average
  int64_t coded = 0;              // elements that are handed over in 16 bits: see ScriptStore
  uint64_t hash = 0;              // of that, without parameters that were unfrozen during the job
  int64_t samples = 0;            // that count in each epoch
  int64_t dataset_samples = 0;    // that batches are drawn from; 0: the script draws by itself
  int64_t batch_size = 0;         // of one process
  int64_t processes = 1;          // batches in a draw: for each rank, and in a row
  int64_t accumulated = 0;        // draws for an optimiser's step; 0 is 1
  int64_t world_size = 1;
  int64_t epochs = 0;
  int64_t batches = 0;         // of the whole job; 0: all of its epochs
  int64_t batches_before = 0;  // that were done before the job began
  int64_t every = 0;           // steps from one exchange to the next; 0: not set
  bool by_epoch = false;       // members work on one epoch at a time
  bool shuffled = false;
  std::string device;      // the name and memory of its GPUs; empty for a CPU
  gossip::Digests frozen;  // of the tensors that it began with
  // The memory that both processes share: the weights, by `layout`, then the samples of the steps
  // drawn last.
  std::shared_ptr<MappedFile> buffer;

  int64_t step_samples() const { return batch_size * processes; }
  api::Batching batching() const {
    return {samples, batch_size, world_size > 1 ? world_size * processes : 1};
  }
  double total_epochs() const;  // not whole if the job ends in the middle of one
  std::span<float> weights() const;
  std::span<int32_t> order() const;
};

// The number of steps whose samples fit into ScriptModel::order().
inline constexpr int64_t kMostDraws = 16;

// Reads the message of kind "model". InvalidArgument names what is wrong with it.
absl::StatusOr<std::shared_ptr<const ScriptModel>> ReadScriptModel(const Message& message);

// Waits for that message, which comes only once, and ignores others before it. Thread-safe.
class Introduction {
 public:
  using Told = std::function<void(absl::StatusOr<std::shared_ptr<const ScriptModel>>)>;

  // Borrows the link, which must outlive it.
  explicit Introduction(ScriptLink& link) : link_(link) {}
  ~Introduction();
  Introduction(const Introduction&) = delete;
  Introduction& operator=(const Introduction&) = delete;

  // Calls `told` on the link's thread once the message has come, or soon if it already has.
  // Replaces a `told` that still waits. REQUIRES: no trainer receives the script's messages.
  void Await(Told told);

 private:
  ScriptLink& link_;
  // Used only on the link's thread.
  bool waits_ = false;
  std::optional<absl::StatusOr<std::shared_ptr<const ScriptModel>>> model_;
  Told told_;
};

}  // namespace grapevine::script
