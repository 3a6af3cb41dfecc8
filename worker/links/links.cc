#include "worker/links/links.h"

#include <algorithm>
#include <cmath>
#include <optional>
#include <utility>

#include "base/check.h"
#include "base/log.h"
#include "worker/transport/text_frame.h"

namespace grapevine::links {

using gossip::GossipEvent;
using gossip::PeerReached;
using State = Link::State;
using Way = Exchange::Way;

namespace {

constexpr Duration kTryAgain = 20ms;

}  // namespace

void Links::SetTransport(api::Transport choice) {
  transport_.AllowConnections(choice != api::Transport::kGrpc);
  if (std::exchange(choice_, choice) == choice) return;
  for (auto& [peer, known] : peers_) {
    known.told = false;
    known.invitations = 0;
    if (known.link == nullptr && !known.location.empty()) {
      heard_.push_back({.peer = peer, .text = known.location});
    }
  }
}

void Links::OnOffer(Time now, MemberId peer, const wire::Header& offer) {
  Peer& known = peers_[peer];
  const bool by_chunks = offer.kind == Kind::kOffer;
  const bool given_up = by_chunks && known.announced == Way::kTogether && averaging_ != peer &&
                        known.since + kNewsTimeout <= now;
  if (given_up) CloseLink(peer);
  if (!by_chunks && known.link == nullptr) known.told = false;
  const bool none = choice_ == api::Transport::kGrpc;
  if (known.told || known.link != nullptr || (none && by_chunks)) return;
  known.told = true;
  // An empty location tells a peer that still uses a link that this end may not use one any more.
  const std::string location = none ? std::string() : maker_.Location();
  if (location.empty() && by_chunks) return;
  transport_.Send(peer, transport::TextFrame(Kind::kLocation, location));
}

void Links::OnFrame(MemberId peer, const transport::Frame& frame) {
  std::optional<std::string> text = transport::TextOf(frame);
  if (!text) return;
  std::erase_if(heard_, [peer](const Heard& heard) { return heard.peer == peer; });
  heard_.push_back({.peer = peer, .kind = frame.header.kind, .text = *std::move(text)});
}

void Links::Open(Time now, const Heard& heard) {
  Peer& known = peers_[heard.peer];
  known.link.reset();
  known.since = now;
  const bool invited = heard.kind == Kind::kInvitation;
  if (!invited) known.location = heard.text;
  if (choice_ == api::Transport::kGrpc) return;
  if (invited) {
    known.way = Way::kTogether;
    if (MayLink()) known.link = maker_.Join(heard.text);
    return;
  }
  if (heard.text.empty()) return;
  known.way = Way::kInPlace;
  known.link = maker_.Reach(heard.text);
  if (known.link != nullptr || known.invitations == kMostInvitations) return;
  std::string invitation;
  known.way = Way::kTogether;
  if (MayLink()) known.link = maker_.Invite(heard.text, invitation);
  if (known.link == nullptr) return;
  ++known.invitations;
  transport_.Send(heard.peer, transport::TextFrame(Kind::kInvitation, invitation));
}

bool Links::MayLink() const {
  return std::ranges::count_if(peers_, [](const auto& each) { return each.second.TakesLink(); }) <
         maker_.MostLinks(choice_);
}

bool Links::Allows(const Peer& peer) const {
  return peer.TakesLink() ? maker_.MostLinks(choice_) > 0 : choice_ != api::Transport::kGrpc;
}

void Links::Close(Peer& peer) {
  peer.told = false;
  if (peer.link != nullptr) dropped_.push_back(std::move(peer.link));
  if (!averaging()) EndDropped();
}

// Closes the last one first. If its averaging has ended early, closing another link on a GPU would
// otherwise wait for the last one's other end.
void Links::EndDropped() {
  while (!dropped_.empty()) dropped_.pop_back();
}

void Links::CloseLink(MemberId peer) {
  if (averaging_ == peer) averaging_ = 0;
  const auto found = peers_.find(peer);
  if (found == peers_.end()) return;
  Close(found->second);
  const Way before = std::exchange(found->second.announced, Way::kByChunks);
  if (before != Way::kByChunks) news_.push_back({.peer = peer});
}

void Links::Forget(MemberId peer) {
  CloseLink(peer);
  std::erase_if(heard_, [peer](const Heard& heard) { return heard.peer == peer; });
  peers_.erase(peer);
}

void Links::Clear() {
  averaging_ = 0;
  heard_.clear();
  news_.clear();
  peers_.clear();
  dropped_.clear();
}

std::vector<PeerReached> Links::Advance(Time now) {
  std::vector<PeerReached> news = std::exchange(news_, {});
  if (averaging()) return news;
  EndDropped();
  for (const Heard& heard : std::exchange(heard_, {})) Open(now, heard);
  for (auto& [peer, known] : peers_) {
    State state = State::kBroken;
    if (known.link != nullptr && Allows(known)) state = known.link->Advance();
    const bool late = state == State::kOpening && known.since + kOpeningTimeout <= now;
    if (late && known.invitations == kMostInvitations) {
      LogWarn(
          "cannot open a direct link to member {}; falling back to TCP, which is slower. Check "
          "that workers can reach each other on all ports",
          peer);
    }
    if (known.link != nullptr && (late || state == State::kBroken)) {
      Close(known);
      // Only the end that sent the invitation knows the peer's location: it sends another one.
      if (!known.location.empty()) heard_.push_back({.peer = peer, .text = known.location});
    }
    const Way way = state == State::kReady ? known.way : Way::kByChunks;
    if (std::exchange(known.announced, way) == way) continue;
    known.since = now;
    const bool connects = known.TakesLink() && choice_ == api::Transport::kNccl;
    news.push_back({.peer = peer, .way = way, .connects = connects});
  }
  return news;
}

Time Links::wake_at(Time now) const {
  const bool opening = std::ranges::any_of(peers_, [](const auto& each) {
    return each.second.link != nullptr && each.second.announced == Way::kByChunks;
  });
  return opening || !heard_.empty() ? now + kTryAgain : Time::max();
}

void Links::BeginAverage(MemberId peer, const Averaging& terms) {
  GRAPEVINE_CHECK(!averaging());
  averaging_ = peer;
  mixed_ = 0;
  const auto found = peers_.find(peer);
  begun_ = found != peers_.end() && found->second.link != nullptr &&
           found->second.link->Advance() == State::kReady;
  if (begun_) found->second.link->BeginAverage(terms);
}

GossipEvent Links::AdvanceAverage(size_t allowed) {
  State state = State::kBroken;
  Peer* const known = begun_ ? &peers_.at(averaging_) : nullptr;
  if (begun_) {
    known->link->Allow(allowed);
    state = known->link->Advance();
  }
  if (state == State::kAveraging) {
    const size_t before = std::exchange(mixed_, known->link->mixed());
    if (mixed_ == before) return gossip::Tick{};
    return gossip::AverageMoved{mixed_};
  }
  averaging_ = 0;
  if (state != State::kReady) return gossip::ExchangeBarred{};
  known->invitations = 0;
  const wire::MixResult sums = known->link->sums();
  if (std::isnan(sums.distance_sq)) return gossip::ChunkSpoilt{};
  return gossip::ChunkMixed{sums};
}

}  // namespace grapevine::links
