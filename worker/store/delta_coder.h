#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "worker/store/movement.h"
#include "worker/store/parameter_store.h"
#include "worker/wire/message.h"

namespace grapevine::store {

// Encodes and mixes the chunks of a store as Delta4 or Delta3 (worker/wire/delta.h), and remembers
// the scale of each block. It keeps nothing for each neighbour, and no error.
//
// Until the differences of a block have been within reach once, its scale is at least that of its
// own movement since the first use. Exchanges alone need several turns to find a scale, which on a
// slow link are hundreds of steps.
//
// The codes are computed on the host, also for a store on a GPU. Its memory is allocated at the
// first use.
//
// Thread-compatible, but after the first Agree, Encode and Mix may run at the same time for
// different chunks. Borrows the store, which must outlive it.
class DeltaCoder {
 public:
  // `trained`: see wire::CodedIn. `chunk_elements`: the most of the exchanges that use it.
  DeltaCoder(ParameterStore& store, size_t trained, size_t chunk_elements);

  // The scales of these chunks, as many for each. Those of the momentum follow those of the
  // weights. Both ends must have the same before they encode. REQUIRES: `chunk_elements` is that of
  // the constructor, or whole blocks that divide it.
  std::span<const uint8_t> ScalesOf(const wire::Part& part, size_t chunk_elements);
  // Takes the larger of the own and the peer's. REQUIRES: as many as ScalesOf has.
  void Agree(const wire::Part& part, size_t chunk_elements, wire::Pieces peer);

  // Like ParameterStore::Encode, in the encoding and for the exchange that `header` names. Returns
  // the square of the norm of its weights; nothing may be sent unless that is finite.
  double Encode(const wire::Range& range, const wire::Header& header, std::span<std::byte> out);
  // Like ParameterStore::Mix, but returns only distance_sq.
  double Mix(const wire::Range& range, api::Encoding encoding, std::span<const std::byte> own,
             std::span<const std::byte> peer);

 private:
  std::span<uint8_t> Scales(const wire::Range& range);
  void Allocate();
  void RaiseUnknown(size_t first, size_t end);

  ParameterStore& store_;
  const size_t trained_;
  const wire::ChunkGrid grid_;
  const size_t chunk_scales_;
  std::vector<uint8_t> scales_;
  std::vector<uint8_t> known_;  // for each scale; no bits, since threads write neighbouring ones
  std::optional<Movement> movement_;
  std::vector<float> zeros_;  // of one chunk
};

}  // namespace grapevine::store
