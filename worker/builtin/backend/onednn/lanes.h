#pragma once

#include <cstring>

// The floats that one instruction computes with, for loops that are compiled with and without AVX2.
// Only for sources of this folder.

// Functions that such a loop calls must be inlined, to be compiled for the same processor.
#define GRAPEVINE_INLINE __attribute__((always_inline))

namespace grapevine::backend::onednn {

#if defined(GRAPEVINE_AVX512)
typedef float Lanes __attribute__((vector_size(64)));
#else
typedef float Lanes __attribute__((vector_size(32)));
#endif
constexpr int kLanes = sizeof(Lanes) / sizeof(float);

GRAPEVINE_INLINE inline void Store(const Lanes& lanes, float* to) {
  std::memcpy(to, &lanes, sizeof lanes);
}

}  // namespace grapevine::backend::onednn
