#pragma once

#include <cstddef>
#include <memory>
#include <span>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "base/mutex.h"

namespace grapevine::store {

// Reusable blocks of memory for snapshots. A block returns to the pool when its last holder
// releases it, on any thread: an exchange holds it until the chunk is mixed, the transport until
// the bytes are sent. Blocks are allocated when first needed, at most `most` of them, and outlive
// the pool while held.
//
// Thread-safe.
class ChunkPool {
 public:
  struct Block {
    std::span<std::byte> bytes;  // of the pool's size, aligned to a page
  };

  ChunkPool(size_t block_bytes, size_t most);

  // Null when all blocks are held.
  std::shared_ptr<Block> Take();

 private:
  struct Shelf;

  const std::shared_ptr<Shelf> shelf_;
};

}  // namespace grapevine::store
