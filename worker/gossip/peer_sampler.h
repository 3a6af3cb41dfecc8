#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <random>
#include <span>
#include <variant>
#include <vector>

#include "base/clock.h"
#include "worker/gossip/adaptive_timeout.h"
#include "worker/gossip/view.h"

namespace grapevine::gossip {

// The neighbours of the view and what is known of each: how long exchanges with it take, how long
// it may be silent, until when it is left alone, and whether the last exchange with it since finish
// found both models equal.
//
// Picks one at random among those that are not left alone. Those whose exchanges outlast a step of
// this member, and those with others, are picked less often, with the square of the time. None is
// picked less than a twentieth as often as the fastest, so that models mix over all links.
//
// Thread-compatible.
class PeerSampler {
 public:
  explicit PeerSampler(uint64_t seed) : random_(seed) {}

  // Keeps what is known of neighbours that stay, except their refusals, which were answers under
  // the old view.
  void SetNeighbours(std::span<const Neighbour> neighbours);

  bool Contains(MemberId peer) const { return peers_.contains(peer); }

  // A peer, or the time at which the next one may be asked (Time::max() with no neighbours). With
  // `unsettled_first`, a settled neighbour is picked only if no unsettled one may be asked. Those
  // that `allowed` rejects do not count.
  std::variant<MemberId, Time> Pick(
      Time now, bool unsettled_first,
      const std::function<bool(MemberId)>& allowed = [](MemberId) { return true; });

  // This member has made `steps` > 0 steps since the last call.
  void OnSteps(Time now, uint64_t steps);
  // Instead, for a script, which measures its steps itself.
  void SetStep(Duration step) { step_took_ = step; }

  // Whether `count` exchanges are so short against a step that the trainer may wait for them.
  bool AreShort(size_t count) const {
    return exchange_took_ > Duration() &&
           static_cast<int64_t>(count) * exchange_took_ <= MostWait();
  }
  Duration step_took() const { return step_took_; }  // 0 before the second step
  Duration MostWait() const { return step_took_ / 16; }
  // The trainer waited MostWait() and no exchange ended: exchanges take longer than assumed.
  void OnVainWait() { exchange_took_ += (2 * MostWait() - exchange_took_) / 8; }

  Duration TimeoutFor(MemberId peer) const;
  // The least that recent exchanges with it took; zero before the first.
  Duration LeastTook(MemberId peer) const;
  // Whether it has not failed since its last exchange, which took no longer than a step.
  bool IsResponsive(MemberId peer) const;
  // Whether the last exchange with it was completed: the next one will likely be too.
  bool HasCompletedLast(MemberId peer) const;

  // How an exchange or a stream ended. After all but OnCompleted the peer is left alone for a
  // while. Unknown peers are ignored.
  void OnCompleted(MemberId peer, Duration took);
  void OnBusy(MemberId peer, Time now);     // for about as long as its exchange should take
  void OnRefused(MemberId peer, Time now);  // its view or ours will change soon
  void OnLost(MemberId peer, Time now);     // broken stream, Abort, garbage
  void OnTimeout(MemberId peer,
                 Time now);  // silence: the coordinator decides within seconds whether it is dead

  // It has said that it is no longer busy.
  void OnFree(MemberId peer);

  void SetSettled(MemberId peer, bool settled);
  void UnsettleAll();
  bool AllSettled() const;

 private:
  struct Peer {
    AdaptiveTimeout timeout;
    // The least that recent exchanges took: a stall is not the link's fault. Zero before the first.
    Duration least_took{};
    Time alone_until = Time::min();
    int refusals = 0;        // in a row
    int losses = 0;          // in a row
    bool timed_out = false;  // since the last completed exchange
    bool completed_last = false;
    bool settled = false;
  };

  Peer* Find(MemberId peer);
  MemberId PickByTime(const std::vector<MemberId>& candidates);
  // Uniform in [0, 1).
  double Random();
  void LeaveAlone(Peer& peer, Time now, Duration least, Duration spread);

  std::mt19937_64 random_;
  std::map<MemberId, Peer> peers_;
  Duration step_took_{};      // on average, recently
  Duration exchange_took_{};  // the same, with any neighbour
  std::optional<Time> stepped_at_;
};

}  // namespace grapevine::gossip
