#pragma once

#include <cstdint>
#include <memory>

#include "worker/builtin/backend/backend.h"

namespace grapevine::backend::onednn {

// Uses oneDNN's primitives, and our own loops where those are faster: for normalisation and what is
// fused with it, for pooling, and with AVX2 for many convolutions. `threads` are per operation: 1
// leaves the machine's other cores to other workers and to the gossip thread.
std::unique_ptr<Backend> MakeBackend(int threads);

// Which convolutions to use: only oneDNN's, or our own for AVX2 or AVX-512 wherever the shapes
// suit.
enum class Convolutions : uint8_t { kOnednn, kAvx2, kAvx512 };

// Uses these convolutions, even if others are faster. REQUIRES: HasAvx2() or HasAvx512() for ours.
std::unique_ptr<Backend> MakeBackendWithConvolutions(int threads, Convolutions convolutions);

// Whether the processor has instructions that multiply BFloat16. Only on x86_64: elsewhere oneDNN
// has no fast code to train with them.
bool HasBFloat16();

// MakeBackend with tensors in BFloat16; weights, their gradients and all sums remain float32. Only
// for processors with HasBFloat16(): on others it is slower than float32, or fails.
std::unique_ptr<Backend> MakeBFloat16Backend(int threads);

}  // namespace grapevine::backend::onednn
