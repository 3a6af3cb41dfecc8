#include "worker/gossip/hand_over.h"

#include <bit>

namespace grapevine::gossip {

int HandOverExchanges::MostUseful(size_t neighbours) {
  return static_cast<int>(std::bit_width(neighbours));
}

void HandOverExchanges::Begin(Time now, const HandedOver& event, int count) {
  since_ = now;
  until_ = now + event.within;
  script_waits_ = event.script_waits;
  asks_ = event.asks;
  left_ = count;
  partners_.clear();
}

void HandOverExchanges::OnTime(Time now) {
  if (until_ && *until_ <= now) until_.reset();
}

void HandOverExchanges::OnExchanging(Time now, Time begun_at, Duration usual) {
  if (!until_ || !script_waits_) return;
  if (begun_at + usual > *until_ || now - begun_at > *until_ - since_) until_.reset();
}

void HandOverExchanges::OnCompleted(MemberId peer, Time begun_at) {
  if (!wanted() || begun_at < since_) return;
  --left_;
  partners_.insert(peer);
}

}  // namespace grapevine::gossip
