#include "worker/script/initial_weights.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "worker/gossip/joiner.h"
#include "worker/wire/average.h"

namespace grapevine::script {
namespace {

std::vector<uint32_t> ChecksumsOf(std::span<const float> weights, const wire::ChunkGrid& grid) {
  std::vector<uint32_t> checksums(grid.chunks());
  for (uint32_t chunk = 0; chunk < grid.chunks(); ++chunk) {
    checksums[chunk] =
        wire::Crc32c(std::as_bytes(weights.subspan(grid.OffsetOf(chunk), grid.ElementsOf(chunk))));
  }
  return checksums;
}

gossip::InitialOffer OfferOf(std::vector<uint32_t> checksums, gossip::Digests frozen) {
  std::ranges::sort(frozen);
  const uint32_t digest = wire::Crc32c(std::as_bytes(std::span(frozen)),
                                       wire::Crc32c(std::as_bytes(std::span(checksums))));
  return {.digest = digest, .checksums = std::move(checksums), .frozen = std::move(frozen)};
}

}  // namespace

InitialWeights::InitialWeights(std::span<const float> buffer, const wire::ChunkGrid& grid,
                               gossip::Digests frozen, const Clock& clock)
    : buffer_(buffer),
      grid_(grid),
      clock_(clock),
      built_(OfferOf(ChecksumsOf(buffer, grid), std::move(frozen))) {}

uint32_t InitialWeights::digest() const {
  MutexLock lock(mutex_);
  return overwritten_ ? 0 : built_.digest;
}

const gossip::InitialOffer* InitialWeights::offer() const {
  MutexLock lock(mutex_);
  return clock_.Now() < offer_ends_ ? &built_ : nullptr;
}

bool InitialWeights::OnWeights() {
  const bool offers = digest() != 0 && ChecksumsOf(buffer_, grid_) == built_.checksums;
  MutexLock lock(mutex_);
  overwritten_ = true;
  // A slow copy would lack at least as much of this member's training when it ends.
  offer_ends_ = offers ? clock_.Now() + gossip::Joiner::kSlowCopy : Time::min();
  return offers;
}

void InitialWeights::OnProgress(double progress) {
  if (progress > kMostProgress) Withdraw();
}

void InitialWeights::Withdraw() {
  MutexLock lock(mutex_);
  overwritten_ = true;
  offer_ends_ = Time::min();
}

}  // namespace grapevine::script
