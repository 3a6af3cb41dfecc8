#define GRAPEVINE_AVX512
#include <memory>

#include "worker/builtin/backend/onednn/winograd_loops.h"

namespace grapevine::backend::onednn {

std::unique_ptr<const Winograd> MakeWinogradAvx512(const Geometry& geometry, int threads) {
  return std::make_unique<WinogradLoops>(geometry, threads);
}

}  // namespace grapevine::backend::onednn
