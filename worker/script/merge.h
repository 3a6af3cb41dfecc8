#pragma once

#include <cstddef>
#include <span>

#include "worker/store/host_store.h"

namespace grapevine::script {

// The passes of a hand-over, between the weights x in a store and the buffer that a script shares
// with this process. `base` is what the script got last, and is kept where the store has momentum.
// They use the store's threads, and may run during an exchange.

// The buffer has the script's weights: x += buffer - base. False if they are not finite. Chunks
// with such values are then left out, and the script has to take the store's weights.
bool AddUpdate(store::HostStore& store, std::span<const float> buffer);

// After AddUpdate: base = x + lookahead * (buffer - base) are the script's next weights, and buffer
// becomes what it has to add to get them. Only the first `trained` elements get a lookahead: the
// others are statistics, such as variances, which must not be extrapolated.
void WriteChanges(store::HostStore& store, std::span<float> buffer, float lookahead,
                  size_t trained);

// buffer = base = x.
void WriteWeights(store::HostStore& store, std::span<float> buffer);

}  // namespace grapevine::script
