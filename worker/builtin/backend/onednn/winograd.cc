#include "worker/builtin/backend/onednn/winograd.h"

#include <cstdint>

namespace grapevine::backend::onednn {
namespace {

// With fewer tiles per thread it is not worth transforming the weights.
constexpr int kLeastTiles = 64;
// Limit for the gradients of the weights, over all threads: 64 MiB. Beyond it, oneDNN's primitives
// compute all three products.
constexpr int64_t kMostSums = 1 << 24;

}  // namespace

int TilesOf(const Shape& shape) { return shape.n * (shape.h / 2) * (shape.w / 2); }

bool SuitsWinograd(const Geometry& g, int threads) {
  const int64_t sums = int64_t{kFrequencies} * g.x.c * g.y.c * threads;
  return g.kernel == 3 && g.stride == 1 && g.padding == 1 && g.x.h % 2 == 0 && g.x.w % 2 == 0 &&
         g.x.c % 16 == 0 && g.y.c % 16 == 0 && TilesOf(g.x) >= kLeastTiles * threads &&
         sums <= kMostSums;
}

}  // namespace grapevine::backend::onednn
