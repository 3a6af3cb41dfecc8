#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/clock.h"
#include "worker/gossip/engine.h"
#include "worker/links/link_maker.h"
#include "worker/transport/transport.h"
#include "worker/wire/exchange_policy.h"

namespace grapevine::links {

using api::Encoding;
using gossip::Exchange;
using wire::Kind;
using wire::MemberId;

// The links of one member. Keeps track of which are open, sends and receives the messages that open
// one, and runs the averaging under way on one.
//
// A link is open at both ends or at neither: an exchange on it that is not completed closes it at
// both, and the next offer by chunks opens a new one.
//
// Lives on the gossip thread.
class Links {
 public:
  // Invitations to one peer without a completed exchange. After that, no more links to it are
  // tried.
  static constexpr int kMostInvitations = 3;
  static constexpr Duration kOpeningTimeout = 60s;
  // Time for the peer to learn that a link is open.
  static constexpr Duration kNewsTimeout = 1s;

  // Both must outlive it.
  Links(transport::Transport& transport, LinkMaker& maker) : transport_(transport), maker_(maker) {}

  void SetTransport(api::Transport choice);

  // Handles an Offer or OfferTogether from `peer`: sends it our location if it may not know of a
  // better way, or uses one that no longer exists.
  void OnOffer(Time now, MemberId peer, const wire::Header& offer);
  // Handles a Location or an Invitation.
  void OnFrame(MemberId peer, const transport::Frame& frame);
  void Forget(MemberId peer);
  void Clear();  // for when this end becomes another member

  // Acts on the Locations and Invitations received. Returns the ways that have opened or closed
  // since the last call.
  std::vector<gossip::PeerReached> Advance(Time now);
  // When to call it next, if nothing happens.
  Time wake_at(Time now) const;

  // REQUIRES: none is under way.
  void BeginAverage(MemberId peer, const Averaging& terms);
  bool averaging() const { return averaging_ != 0; }
  // Continues it. Returns the result: ChunkMixed, ChunkSpoilt or ExchangeBarred. While it is under
  // way: AverageMoved if it progressed, else Tick. REQUIRES: averaging().
  // `allowed`: see Link::Allow.
  gossip::GossipEvent AdvanceAverage(size_t allowed = SIZE_MAX);
  size_t mixed() const { return mixed_; }
  // Closes the link to `peer`, and ends an averaging under way on it.
  void CloseLink(MemberId peer);

 private:
  struct Peer {
    std::string location;  // the peer's, as last received
    bool told = false;     // it was sent ours since the last link
    int invitations = 0;
    std::unique_ptr<Link> link;
    Exchange::Way way = Exchange::Way::kByChunks;  // how `link` averages
    Exchange::Way announced = Exchange::Way::kByChunks;
    Time since;  // when `link` was opened or `announced` changed

    // Whether it is one of the few links that the maker allows.
    bool TakesLink() const { return link != nullptr && way == Exchange::Way::kTogether; }
  };
  struct Heard {
    MemberId peer = 0;
    Kind kind = Kind::kLocation;
    std::string text;
  };

  void Open(Time now, const Heard& heard);
  bool MayLink() const;
  bool Allows(const Peer& peer) const;
  void Close(Peer& peer);
  void EndDropped();

  transport::Transport& transport_;
  LinkMaker& maker_;
  api::Transport choice_ = api::Transport::kAuto;
  std::map<MemberId, Peer> peers_;
  std::vector<gossip::PeerReached> news_;
  // Opening or closing a link on a GPU may wait for all of the GPU's work, and so for the other end
  // of an averaging under way. These wait here until that has ended.
  std::vector<Heard> heard_;
  std::vector<std::unique_ptr<Link>> dropped_;

  MemberId averaging_ = 0;  // with whom; 0: nobody
  bool begun_ = false;
  size_t mixed_ = 0;  // at the last call
};

}  // namespace grapevine::links
