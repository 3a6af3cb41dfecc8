#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "worker/store/host_store.h"

namespace grapevine::script {

// The passes of a hand-over, between the weights x in a store and the buffer that a script shares
// with this process. `base` is what the script got last, and is kept where the store has momentum.
// They use the store's threads, and may run during an exchange.

// How much of a weight's update the next steps may repeat. Nothing if a mask has set it to zero:
// the update then only undoes the last hand back, and extrapolating that would oscillate and grow.
inline float LastingUpdate(float weight, float base) { return weight == 0 ? 0 : weight - base; }

// Chunks of the store, in ascending order.
using Chunks = std::vector<uint32_t>;
// nullopt: the whole model.
using Part = std::optional<Chunks>;

// L2 norms over the trained elements.
struct UpdateNorms {
  double update = 0;   // of buffer - base; NaN if any element of the buffer is not finite
  double weights = 0;  // of base
};

// The buffer has the script's weights, of which the first `trained` are parameters. Changes
// nothing: an exchange may send any part of x at any time, so an update cannot be taken back.
UpdateNorms MeasureUpdate(store::HostStore& store, std::span<const float> buffer, size_t trained,
                          const Part& part = {});

// The buffer has the script's weights: x += buffer - base.
void AddUpdate(store::HostStore& store, std::span<const float> buffer);

// After AddUpdate: base = x + lookahead * (buffer - base) are the script's next weights, and buffer
// becomes what it has to add to get them. Only the first `trained` elements get a lookahead: the
// others are statistics, such as variances, which must not be extrapolated.
void WriteChanges(store::HostStore& store, std::span<float> buffer, float lookahead,
                  size_t trained);

// The same for some chunks, without a lookahead. Each of the two leaves base as the script has
// those chunks, so any pass but WriteChanges may follow, for any chunks.
// x += buffer - base; base = buffer.
void AddUpdateOf(const Chunks& chunks, store::HostStore& store, std::span<const float> buffer);
// buffer = x - base; base = x.
void WriteChangesOf(const Chunks& chunks, store::HostStore& store, std::span<float> buffer);

// buffer = base = x.
void WriteWeights(store::HostStore& store, std::span<float> buffer);

}  // namespace grapevine::script
