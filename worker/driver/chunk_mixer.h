#pragma once

#include <cstddef>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "worker/gossip/effects.h"
#include "worker/store/chunk_pool.h"
#include "worker/store/delta_coder.h"
#include "worker/store/parameter_store.h"
#include "worker/transport/transport.h"

namespace grapevine::gossip {

// Does the effects of an exchange that have a payload or touch the store. It keeps each snapshot
// from its sending until its mixing.
//
// If the store's pool has several threads, the chunks of a Delta are encoded and mixed in batches:
// one chunk takes about as long as waking a thread.
//
// Lives on the gossip thread. Borrows the store, which must outlive it.
class ChunkMixer {
 public:
  // `trained`: see wire::CodedIn.
  ChunkMixer(store::ParameterStore& store, size_t trained);

  // For kSend and kSendScales.
  transport::Frame FrameOf(const Effect& effect);
  // For kSendChunk. nullopt if there is no memory, or if a Delta would hide that the weights are
  // not finite.
  std::optional<transport::Frame> Snapshot(const Effect& effect);
  // For kTakeScales and kMix. nullopt if the payload is spoilt. The sums of a batch come with its
  // last chunk.
  std::optional<MixResult> Mix(const Effect& effect, wire::Pieces arrived);
  // For kMixedAll. Parts count as one exchange once they add up to the model.
  void Count(size_t elements);
  // For kLetGo. Mixes the chunks that still wait for their batch, since the peer mixes them too.
  void LetGo();

 private:
  struct Kept {
    std::shared_ptr<store::ChunkPool::Block> block;
    wire::Range range;
    std::span<std::byte> bytes;  // in `block`
    uint32_t crc32c = 0;
    double norm_sq = 0;  // of the weights behind a Delta
  };
  struct Unmixed {
    Kept own;
    Encoding encoding;
    std::vector<std::byte> peer;
    double distance_sq = 0;
  };

  size_t BatchSize(const Effect& effect);
  void EncodeBatch(const Effect& effect);
  MixResult MixBatch();
  void ForEachInParallel(size_t chunks, const std::function<void(size_t)>& body);

  store::ParameterStore& store_;
  const size_t trained_;
  store::DeltaCoder coder_;
  store::ChunkPool snapshots_, small_snapshots_;
  std::deque<Kept> unsent_;       // encoded with an earlier chunk of their batch
  std::vector<Unmixed> unmixed_;  // received, and waiting for the rest of their batch
  std::deque<Kept> kept_;         // sent and not yet mixed, in their order
  size_t uncounted_ = 0;          // elements
};

}  // namespace grapevine::gossip
