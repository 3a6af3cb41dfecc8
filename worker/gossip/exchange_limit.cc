#include "worker/gossip/exchange_limit.h"

#include <utility>

#include "worker/gossip/adaptive_timeout.h"

namespace grapevine::gossip {
namespace {

constexpr Duration kRepeatAfter = AdaptiveTimeout::kLeast / 4;

}  // namespace

void ExchangeLimit::OnAccept(uint32_t peer) {
  peer_ = peer;
  was_set_ |= peer != kNoLimit;
}

bool ExchangeLimit::OnTime(Time now, uint32_t own, uint32_t reached) {
  own_ = std::max(own_, own);
  // A peer that ignores the limit moves the exchange on. That time is not counted.
  if (std::exchange(reached_, reached) != reached && since_) since_ = now;
  if (since_ && now >= *since_ + patience_) {
    if (own_ <= reached) own_ = kNoLimit;
    if (peer_ <= reached) peer_ = kNoLimit;
  }
  const bool stands = end() <= reached;
  if (!stands) stood_ += now - std::exchange(since_, std::nullopt).value_or(now);
  if (stands && !since_) {
    since_ = now;
    tells_at_ = now + kRepeatAfter;
  }
  const bool tells = std::exchange(told_, own_) != own_ || (stands && now >= tells_at_);
  if (tells) tells_at_ = now + kRepeatAfter;
  return tells;
}

}  // namespace grapevine::gossip
