#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>

namespace grapevine::wire {

// Consecutive elements of a flat vector.
struct Range {
  size_t offset = 0;
  size_t elements = 0;
  bool of_momentum = false;  // else of the weights
  bool predicted = false;    // to be encoded with the prediction, if the store has one
};

// How a flat vector is cut into chunks, all of the same length except the last. Immutable.
struct ChunkGrid {
  size_t elements = 0;
  size_t chunk_elements = 1;

  uint32_t chunks() const {
    return static_cast<uint32_t>((elements + chunk_elements - 1) / chunk_elements);
  }
  size_t OffsetOf(uint32_t chunk) const { return chunk * chunk_elements; }
  // REQUIRES: chunk < chunks().
  size_t ElementsOf(uint32_t chunk) const {
    return std::min(chunk_elements, elements - OffsetOf(chunk));
  }
  Range RangeOf(uint32_t chunk) const { return {OffsetOf(chunk), ElementsOf(chunk)}; }
  // The range from `offset` on, of `most` elements or fewer, that is in one chunk; empty at the end
  // of the vector.
  Range PieceAt(size_t offset, size_t most) const {
    return {offset, std::min({most, chunk_elements - offset % chunk_elements, elements - offset})};
  }
};

}  // namespace grapevine::wire
