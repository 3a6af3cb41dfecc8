#include "worker/gossip/joiner.h"

#include <algorithm>
#include <utility>

#include "base/check.h"

namespace grapevine::gossip {

void Joiner::Start(Time now, MemberId self, std::vector<Neighbour> donors, Effects& effects,
                   uint32_t initial, Kind opening) {
  GRAPEVINE_CHECK(!active());
  donors_ = std::move(donors);
  next_donor_ = 0;
  refused_ = false;
  pause_ = kFirstPause;
  last_round_ = now + kRounds;
  id_.active = self;
  initial_ = initial;
  opening_ = opening;
  is_slow_ = false;
  AskNext(now, effects);
}

bool Joiner::OnFrame(Time now, MemberId donor, const Header& header, Effects& effects) {
  if (!Concerns(donor, header)) return header.exchange.active == id_.active;
  switch (header.kind) {
    case Kind::kStateAccept:
      if (state_ != State::kAsking || header.script_chunks > kMostScriptChunks) break;
      state_ = State::kCopying;
      deadline_ = now + silence_;
      chunks_ =
          grid_.chunks() + (header.script_chunks == 0 ? grid_.chunks() : header.script_chunks);
      if (initial_ != 0 && header.initial_digest == initial_ && !is_slow_) {
        trial_ends_ = now + kTrial;
      }
      while (requested_ < std::min(loaded_ + kAhead, chunks_)) Request(effects);
      return true;
    case Kind::kStateRefuse:
      refused_ = true;
      AskNext(now, effects);
      return true;
    case Kind::kStateChunk: {
      if (state_ != State::kCopying || header.chunk != loaded_ || loaded_ == requested_) break;
      // The driver checks the length of what follows the weights when it loads it.
      if (header.chunk < grid_.chunks() &&
          header.payload_bytes != grid_.ElementsOf(header.chunk) * sizeof(float)) {
        break;
      }
      effects.Add(Effect::Kind::kLoad, donor, header);
      return true;
    }
    default:
      break;
  }
  GiveUpDonor(now, effects);
  return false;
}

void Joiner::OnLoaded(Time now, bool sound, Effects& effects) {
  GRAPEVINE_CHECK(state_ == State::kCopying);
  if (!sound) {
    initial_ = 0;  // equal digests do not prove that the weights are equal
    return GiveUpDonor(now, effects);
  }
  deadline_ = now + silence_;
  if (++loaded_ < chunks_) {
    if (requested_ < chunks_) Request(effects);
    return;
  }
  Send(Kind::kStateClose, 0, effects);
  End(Effect::Kind::kCopied, effects);
}

void Joiner::OnProgress(Time now, MemberId donor) {
  if (!IsAt(donor)) return;
  silence_ = kLongestSilence;
  deadline_ = now + silence_;
}

void Joiner::OnLost(Time now, MemberId donor, Effects& effects) {
  if (IsAt(donor)) AskNext(now, effects);
}

void Joiner::OnTime(Time now, Effects& effects) {
  if (active() && deadline_ <= now) {
    state_ == State::kPausing ? AskNext(now, effects) : GiveUpDonor(now, effects);
  }
  if (active() && trial_ends_ <= now) EndTrial(now, effects);
  if (active()) effects.wake_at = std::min({effects.wake_at, deadline_, trial_ends_});
}

void Joiner::EndTrial(Time now, Effects& effects) {
  trial_ends_ = Time::max();
  if (loaded_ * kSlowCopy >= chunks_ * kTrial) return;
  is_slow_ = true;
  silence_ = kLongestSilence;
  effects.Add(Effect::Kind::kForget, donor());
  --next_donor_;
  AskNext(now, effects);
}

bool Joiner::IsAt(MemberId donor) const {
  return active() && state_ != State::kPausing && donor == this->donor();
}

bool Joiner::Concerns(MemberId donor, const Header& header) const {
  return IsAt(donor) && header.exchange == id_;
}

void Joiner::AskNext(Time now, Effects& effects) {
  trial_ends_ = Time::max();
  if (next_donor_ == donors_.size()) return EndRound(now, effects);
  const Neighbour& next = donors_[next_donor_++];
  state_ = State::kAsking;
  deadline_ = now + silence_;
  requested_ = loaded_ = opening_ == Kind::kCarryOpen ? grid_.chunks() : 0;
  ++id_.counter;
  effects.Add(Effect::Kind::kSetAddress, next.member, {}, next.address);
  Send(opening_, 0, effects);
  if (is_slow_) effects.list.back().header.initial_digest = initial_;
}

void Joiner::EndRound(Time now, Effects& effects) {
  if (!refused_ || now + pause_ > last_round_) return End(Effect::Kind::kCopyFailed, effects);
  state_ = State::kPausing;
  deadline_ = now + pause_;
  pause_ = std::min(2 * pause_, kLongestPause);
  next_donor_ = 0;
  refused_ = false;
}

void Joiner::End(Effect::Kind outcome, Effects& effects) {
  state_ = State::kIdle;
  silence_ = outcome == Effect::Kind::kCopied ? kSilence : std::min(2 * silence_, kLongestSilence);
  for (const Neighbour& donor : donors_) {
    effects.Add(Effect::Kind::kForget, donor.member);
  }
  effects.Add(outcome, 0);
}

void Joiner::GiveUpDonor(Time now, Effects& effects) {
  Send(Kind::kStateClose, 0, effects);
  AskNext(now, effects);
}

void Joiner::Request(Effects& effects) { Send(Kind::kStateRequest, requested_++, effects); }

void Joiner::Send(Kind kind, uint32_t chunk, Effects& effects) const {
  effects.list.push_back({.kind = Effect::Kind::kSend,
                          .peer = donor(),
                          .header = {.kind = kind, .chunk = chunk, .exchange = id_},
                          .address = {}});
}

}  // namespace grapevine::gossip
