#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "base/clock.h"
#include "worker/gossip/adaptive_timeout.h"
#include "worker/gossip/effects.h"
#include "worker/gossip/view.h"
#include "worker/wire/chunk_grid.h"

namespace grapevine::gossip {

// One thing that TreeAverage wants done. The driver does them in order.
struct TreeEffect {
  enum class Kind : uint8_t {
    // Send `header` to `peer`.
    kSend,
    // Keep the payload of the frame that has just arrived, behind those kept of `peer` before.
    kKeep,
    // Forget the payloads kept of `peer`.
    kForget,
    // Add the oldest payload kept of `peer` to the sum of header.chunk.
    kAdd,
    // Snapshot header.chunk and keep that. Add it to the sum of the chunk, and send that to `peer`.
    kSum,
    // The same, but the sum divided by header.members is the mean: continue as for kTake.
    kMean,
    // The payload of the frame that has just arrived is the mean: send it to each member in
    // `below`, and add to the weights the mean minus the oldest snapshot kept.
    kTake,
    // Forget the snapshots and the sums.
    kLetGo,
  };
  Kind kind;
  MemberId peer = 0;
  Header header;
  std::vector<ExchangeId> below;  // passes of members below that get the mean
};

// Averages the weights of all members at once, over a tree of their streams: sums go up, the mean
// comes down. Each member sends and receives about two models, whatever their number. This class is
// one member's part. It holds no weights and reads no clock.
//
// A pass is one such average. A member begins one when it owes one, or while it rests (it computes
// no step) when a neighbour in the tree waits for it. For each chunk, in ascending order:
//
// clang-format off
//   what happens                                    what it does
//   ----------------------------------------------  -----------------------------------------------
//   the pass begins                                 send Call to those below that have not begun
//   each below has sent its Sum of the chunk        add the own weights, send the Sum up; the root
//                                                   takes it as the mean
//   the Mean of the chunk comes from above          move to it, send it on to those below
//   one below is lost, silent or sends LeaveOut     go on without it, send it LeaveOut
//   the one above is lost or silent, or sends       the pass ends early: the other chunks stay as
//   LeaveOut                                        they are; send LeaveOut to those below
//   the place in the tree changes                   the same, and what was owed still is
// clang-format on
//
// Weights are averaged, not gradients. So what one pass misses the next one makes up for, and a
// loss needs no restart and no agreement.
//
// Sums that come during the pass are added at once. So a member holds few chunks, however many are
// below it. Only those of members that begin earlier are kept, up to a window of each.
//
// A member that has not begun is slow, not lost: the others wait for it while the coordinator keeps
// it in the tree and its stream is open, but no longer than TimeoutForSlow. A member that has
// begun may be silent for as long as in an exchange. A peer that was lost or silent takes no part
// until it is heard again. While that is the one above, those below average among themselves.
//
// No later pass makes up for the last one of a job, so members wait longer in it. A member
// may be silent for AdaptiveTimeout::kMost. One that has not begun gets kSlowChunk more for each
// chunk, since it may still be in an exchange.
//
// Only active members open streams. They greet their neighbours in the tree with a Call of counter
// 0 until these answer. Nobody sends anything else to a neighbour that it has not heard.
//
// Thread-compatible.
class TreeAverage {
 public:
  using Effects = std::vector<TreeEffect>;

  static constexpr uint32_t kWindow = 8;  // chunks summed whose mean has not come
  static constexpr Duration kSlowChunk = 1s;

  struct Counts {
    int64_t completed = 0;
    int64_t missed = 0;    // ended early, or nobody else was there
    uint16_t members = 0;  // in the last completed one, at least
    int64_t rejected = 0;  // frames that broke the protocol
  };

  // `least_timeout`: the shortest timeout for a peer that has begun. `awaits_call`: sends no Sum
  // before the one above has begun, since that may have thousands below it.
  TreeAverage(const wire::ChunkGrid& grid, Duration least_timeout, bool awaits_call = false);

  // Forgets everything but the counts. The driver forgets all that it keeps.
  void SetIdentity(MemberId member);
  Effects SetPlace(Time now, Side side, const TreePlace& place);
  // Whether the member computes no steps; initially true.
  Effects SetResting(Time now, bool resting);
  // The member owes a pass that begins from now on.
  Effects Begin(Time now);
  // The same for the last pass of a job.
  Effects BeginLast(Time now);
  // Nothing is owed and none begins from now on; the pass under way ends within a second.
  Effects Stop(Time now);

  // A frame of kind Sum, Mean, Call or LeaveOut. `sound`: its payload, if it has one, is as many
  // finite values as header.chunk has, and the checksum is right.
  Effects OnFrame(Time now, MemberId peer, const Header& header, bool sound);
  // See Transport::TakeProgress. Returns the other neighbours in the tree, which wait for it too.
  std::vector<MemberId> OnProgress(Time now, MemberId peer);
  Effects OnLost(Time now, MemberId peer);
  // There was no memory for one of the effects, so the pass ends early. `last`: the last one of the
  // same list.
  Effects GiveUp(Time now, const TreeEffect& last);
  Effects OnTime(Time now);

  // When to call OnTime if nothing happens before; in the past when there is more to do.
  Time wake_at() const;
  bool owes() const { return owed_ || (pass_ && pass_->owed); }
  bool active() const { return pass_.has_value(); }
  const Counts& counts() const { return counts_; }
  // By how much the last completed pass may end later at other members: the time of a window.
  Duration lag() const { return lag_; }

 private:
  struct Pass {
    uint64_t number = 0;
    MemberId above = 0;  // 0: this member is the root
    bool owed = false;
    bool called = false;                      // the one above has begun, too
    std::array<uint32_t, kWindow> in_sums{};  // members below, by chunk modulo the window
    uint32_t summed = 0;                      // chunks
    uint32_t taken = 0;                       // chunks whose mean has come
    uint16_t members = UINT16_MAX;
    Time begun_at;
    Time flows_since;  // the first mean
    Time moved_at;     // the last progress
  };
  // A member below, or one that takes this member to be above it.
  struct Below {
    bool in_tree = false;          // below by our view
    bool in_pass = false;          // has a part in our pass
    bool called = false;           // was sent Call in our pass
    uint64_t pass = 0;             // the number of its own, once a Sum of it has come
    uint64_t ended = 0;            // its passes up to here are over
    uint32_t arrived = 0;          // Sums of `pass`
    std::deque<uint16_t> members;  // of the Sums that are kept
    Time since;                    // since when it is not in the tree
  };

  static void Send(Kind kind, MemberId peer, const ExchangeId& id, Effects& effects);
  void Greet(MemberId peer, Effects& effects) const;
  bool IsNeighbour(MemberId id) const;
  void SetAway(Time now, MemberId peer);

  void Advance(Time now, Effects& effects);
  bool MayBegin() const;
  bool IsCalled() const;
  void BeginPass(Time now, Effects& effects);
  void CallBelow(Effects& effects);
  bool AwaitsBelow() const;
  bool MaySum() const;
  // Adds the oldest Sum kept of the member to that of the chunk.
  void Add(uint32_t chunk, MemberId peer, Below& below, Effects& effects);
  void Sum(Time now, Effects& effects);
  std::vector<ExchangeId> PassesBelow() const;
  void Taken(Time now, uint16_t members);
  void EndEarly(Effects& effects);

  void OnCall(MemberId peer, const Header& header, Effects& effects);
  bool OnSum(Time now, MemberId peer, const Header& header, bool sound, Effects& effects);
  bool OnMean(Time now, MemberId peer, const Header& header, bool sound, Effects& effects);
  void OnLeaveOut(MemberId peer, const ExchangeId& id, Effects& effects);
  // Goes on without the pass that the member has begun, if it has.
  void LeaveOut(MemberId peer, Below& below, bool tell, Effects& effects);
  bool HasPayloadOf(const Header& header) const;

  Time Deadline() const;
  void OnDeadline(Time now, Effects& effects);

  const wire::ChunkGrid grid_;
  const Duration least_timeout_;
  const bool awaits_call_;
  MemberId member_ = 0;
  bool has_place_ = false;
  Time placed_at_;
  Side side_ = Side::kPassive;
  TreePlace place_;
  bool resting_ = true;
  bool owed_ = false;
  bool called_ = false;  // the one above waits for a pass
  bool last_ = false;    // since BeginLast
  Time stop_by_ = Time::max();
  uint64_t passes_ = 0;
  std::optional<Pass> pass_;
  std::map<MemberId, Below> below_;
  std::set<MemberId> heard_;           // since their streams opened
  std::set<MemberId> away_;            // lost or silent since
  std::map<MemberId, Time> greet_at_;  // neighbours that are to be heard
  AdaptiveTimeout timeout_;
  Duration last_took_{};
  Duration lag_{};
  Counts counts_;
};

}  // namespace grapevine::gossip
