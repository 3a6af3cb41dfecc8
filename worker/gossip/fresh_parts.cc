#include "worker/gossip/fresh_parts.h"

#include <algorithm>
#include <cmath>

namespace grapevine::gossip {
namespace {

constexpr int64_t kFreshHandOvers = 2;  // the partner's hand-over comes up to a step later

}  // namespace

bool FreshParts::IsFresh(const Chunk& chunk, int64_t hand_overs) const {
  return !chunk.passed && hand_overs_ - chunk.handed_over_at < hand_overs;
}

void FreshParts::OnHandOver(Time now, const ModelPart& part, Duration pause) {
  const Chunk fresh{.handed_over_at = ++hand_overs_, .passed = false};
  in_parts_until_ = part ? now + pause : Time::min();
  if (!part) return void(std::ranges::fill(chunks_, fresh));
  for (const uint32_t chunk : *part) chunks_[chunk] = fresh;
}

void FreshParts::OnReached(uint32_t chunk) {
  for (; next_ < chunk; ++next_) chunks_[next_].passed = true;
}

uint32_t FreshParts::LimitFrom(Time now, uint32_t chunk) const {
  if (now >= in_parts_until_) return kNoLimit;
  while (chunk < chunks_.size() && IsFresh(chunks_[chunk], kFreshHandOvers)) ++chunk;
  return chunk < chunks_.size() ? chunk : kNoLimit;
}

bool FreshParts::IsExchanged() const {
  return in_parts_until_ != Time::min() &&
         std::ranges::none_of(chunks_, [this](const Chunk& each) { return IsFresh(each, 1); });
}

ModelPart FreshParts::Next(double share) const {
  const size_t size = chunks_.size();
  const auto count = static_cast<size_t>(std::ceil(share * static_cast<double>(size)));
  if (count >= size) return std::nullopt;
  const bool after_part = in_parts_until_ != Time::min();
  const auto too_old = static_cast<int64_t>(kMostPasses * size / std::max<size_t>(count, 1));
  Chunks part;
  size_t needed = 0, old = 0;
  for (size_t i = 0; i < size; ++i) {
    const auto number = static_cast<uint32_t>((next_ + i) % size);
    const Chunk& chunk = chunks_[number];
    if (after_part && IsFresh(chunk, kFreshHandOvers - 1)) continue;
    if (needed < count) {
      ++needed;
      part.push_back(number);
    } else if (hand_overs_ - chunk.handed_over_at >= too_old && old++ <= count / kMostPasses) {
      part.push_back(number);
    }
  }
  std::ranges::sort(part);
  return part;
}

}  // namespace grapevine::gossip
