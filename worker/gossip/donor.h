#pragma once

#include <cstdint>
#include <map>
#include <optional>

#include "base/clock.h"
#include "worker/gossip/effects.h"
#include "worker/wire/chunk_grid.h"

namespace grapevine::gossip {

// Serves this member's state to joiners, one chunk per request. The donor needs memory only for the
// chunks in flight, and holds a lock that training needs only while it takes a snapshot of one
// chunk. The chunks are copied at different moments; averaging evens that out like any other
// difference between members.
//
// Pure. Thread-compatible.
class Donor {
 public:
  static constexpr size_t kSlots = 2;
  // A joiner that requests and receives nothing for this long loses its slot.
  static constexpr Duration kIdle = 10s;

  explicit Donor(const wire::ChunkGrid& grid) : grid_(grid) {}

  // While closed, because this member is copying a state itself, it refuses joiners, which then ask
  // another donor. Open at first.
  void SetOpen(bool open);

  // If a script trains: the size in bytes of the state that it keeps beside the weights. Joiners
  // that ask from now on get that state in place of momentum. nullopt: the state is not available
  // yet, so joiners are refused and ask again later.
  void SetScriptState(std::optional<uint64_t> bytes);

  // Handles a kState* frame sent to a donor. False if it is invalid.
  bool OnFrame(Time now, MemberId joiner, const Header& header, Effects& effects);
  // See Transport::TakeProgress.
  void OnProgress(Time now, MemberId joiner);
  void OnLost(MemberId joiner) { joiners_.erase(joiner); }
  void Reset() { joiners_.clear(); }
  void OnTime(Time now, Effects& effects);

  size_t joiners() const { return joiners_.size(); }

 private:
  struct Slot {
    ExchangeId id;
    Time deadline;
    uint64_t script_bytes = 0;  // 0: momentum follows the weights
  };

  // 0 for a chunk that is not part of the state.
  size_t BytesOf(const Slot& slot, uint32_t chunk) const;

  const wire::ChunkGrid grid_;
  bool open_ = true;
  std::optional<uint64_t> script_bytes_ = 0;
  std::map<MemberId, Slot> joiners_;
};

}  // namespace grapevine::gossip
