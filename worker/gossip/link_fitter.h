#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>

#include "base/clock.h"
#include "worker/gossip/exchange.h"
#include "worker/gossip/gossip_counts.h"
#include "worker/gossip/link_speed.h"
#include "worker/wire/exchange_policy.h"

namespace grapevine::gossip {

// Fits the offers of an active member to its links: which part of the model, and in which encoding.
//
//   the link is   the exchange covers                           unless the policy names an encoding
//   ------------  --------------------------------------------  -----------------------------------
//   not measured  the model from its beginning, for a moment    Float32
//   fast          the whole model                               Delta4 if Float32 takes more than
//                                                               half a step and Delta4 is clearly
//                                                               faster, else Float32
//   thin          what takes kPartTime, from where the last     the longest of Float32, Delta4 and
//                 part has ended, with whichever neighbour      Delta3 that is not late
//
// On a thin link an encoding is late if the whole model takes more than a quarter of the time
// between two owed exchanges: a change that arrives late costs more loss than a short code does.
//
// The chunks on a thin link take at most a third of a step each, unless their headers or a round
// trip need longer ones. So each step's share of the model is averaged with recent weights.
//
// Now and then a link gets a part in Float32 all the same. Codes cannot show whether it is fast:
// there are too few of them, or computing them takes longer than sending them. Delta4 is tried
// again as often where it was no faster.
//
// Members that wait for others, and those of a star, exchange whole models and choose nothing. A
// link that bypasses the transport gets BFloat16 in place of a Delta. So does the first exchange
// with a peer: it measures the link, and the two models may be too far apart for codes.
//
// Thread-compatible.
class LinkFitter {
 public:
  static constexpr Duration kPartTime = 2s;

  // `stall`: for how long a machine may stand still. Measurements grow with it.
  LinkFitter(const wire::ChunkGrid& grid, Duration stall)
      : store_grid_(grid), grid_(Exchange::PartGrid(grid)), stall_(stall) {}

  // Sets the encoding of an offer, and its part if it has one. `step`: the time of one; 0 if it is
  // not known. REQUIRES: not in place.
  void Fit(const wire::ExchangePolicy& policy, Duration step, Exchange::Terms& terms);
  // An exchange that this member began has ended.
  void OnEnded(const Exchange& exchange);

  // Whether the last exchanges have only covered some of the model. The rest is still owed.
  bool in_the_middle() const { return covered_ > 0; }
  const std::optional<LinkChoice>& slowest() const { return slowest_; }

  void Forget(MemberId peer);
  void Clear();

 private:
  // Why an offer has its encoding.
  enum class Reason {
    kOther,
    kMeasuresFloats,  // to measure a fast link again, with a part of the model
    kFloatsAreLate,   // Delta4 on a fast link
  };

  struct Peer {
    LinkSpeed speed;
    double latest_rate = 0;            // bytes per second, also before the speed is known
    bool got_all = false;              // the last exchange has covered the whole model
    ExchangeTime round_trip;           // from an offer to its Accept
    int64_t exchanges = 0;             // that it has accepted
    std::optional<Encoding> encoding;  // of the last completed exchange, unless that only measured

    ExchangeTime floats, deltas;  // in Float32 and Delta4, while the link is fast
    bool got_delta = false;       // in the last exchange

    // Whether the next exchange measures the encoding that is not in use.
    bool measures() const { return exchanges % 64 == 0; }
  };

  void FindSlowest();
  static Reason ChooseOnFastLink(const Peer& peer, Duration period);
  void Measure(const Exchange& exchange, Reason reason, Peer& peer) const;
  wire::Part PartToMeasure(const Peer& peer) const;
  Encoding ChooseOnThinLink(const LinkSpeed& speed, Duration period) const;
  size_t ChunkElements(const Peer& peer, Encoding encoding, Duration period) const;
  wire::Part NextPart(const LinkSpeed& speed, const Exchange::Terms& terms, Duration time) const;
  // An exchange that is shorter is as good as immediate.
  Duration Moment() const { return stall_ / 10; }

  const wire::ChunkGrid store_grid_, grid_;
  const Duration stall_;
  std::map<MemberId, Peer> peers_;
  std::optional<LinkChoice> slowest_;
  Reason reason_ = Reason::kOther;  // of the offer under way
  size_t next_element_ = 0;
  size_t covered_ = 0;  // elements, for the exchange that is owed
};

}  // namespace grapevine::gossip
