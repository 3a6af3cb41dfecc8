#pragma once

#include <cstddef>

#include "api/exchange_spec.h"

namespace grapevine::wire {

// How weights are encoded in an exchange. The offer's encoding applies to both directions. State
// for joiners is always sent as Float32.
//
// Float32 as in memory. BFloat16 rounded to nearest even. Int8 in blocks of kInt8Block elements
// (the last one shorter): a Float32 scale, then one signed byte per element, value = code * scale;
// the error is at most absmax(block) / 254 an element. Delta4 and Delta3 only tell the difference
// of two models: see delta.h.
using api::Encoding;

inline bool IsDelta(Encoding encoding) {
  return encoding == Encoding::kDelta4 || encoding == Encoding::kDelta3;
}

inline constexpr size_t kInt8Block = 4096;
// A block with a smaller scale is sent as zeros, since the inverse of its scale could overflow.
inline constexpr float kLeastInt8Scale = 1e-36f;

}  // namespace grapevine::wire
