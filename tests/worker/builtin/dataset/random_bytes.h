#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "worker/train/random_stream.h"

namespace grapevine::dataset {

// Each from 0 to `end` - 1.
inline std::vector<uint8_t> RandomBytes(size_t count, train::RandomStream& random,
                                        uint64_t end = 256) {
  std::vector<uint8_t> bytes(count);
  for (uint8_t& each : bytes) each = static_cast<uint8_t>(random.Below(end));
  return bytes;
}

}  // namespace grapevine::dataset
