#pragma once

#include <vector>

#include "worker/store/parameter_store.h"

namespace grapevine::store {

// Adds `value` to every weight, as an exchange does.
inline void MixIn(ParameterStore& store, float value) {
  for (uint32_t chunk = 0; chunk < store.chunks(); ++chunk) {
    const std::vector<float> own(store.ChunkElements(chunk)), peer(own.size(), 2 * value);
    const std::span<const std::byte> piece = std::as_bytes(std::span(peer));
    store.Mix(store.grid().RangeOf(chunk), api::Encoding::kFloat32, std::as_bytes(std::span(own)),
              {&piece, 1});
  }
  store.CountExchange();
}

}  // namespace grapevine::store
