#include "worker/gossip/donor.h"

#include <algorithm>

namespace grapevine::gossip {
namespace {

void Answer(MemberId joiner, Kind kind, const Header& asked, Effects& effects) {
  effects.Add(Effect::Kind::kSend, joiner, {.kind = kind, .exchange = asked.exchange});
}

}  // namespace

void Donor::SetOpen(bool open) {
  open_ = open;
  if (!open) joiners_.clear();
}

void Donor::SetScriptState(std::optional<uint64_t> bytes) { script_bytes_ = bytes; }

size_t Donor::BytesOf(const Slot& slot, uint32_t chunk) const {
  if (chunk < grid_.chunks()) return grid_.ElementsOf(chunk) * sizeof(float);
  const uint32_t after = chunk - grid_.chunks();
  if (slot.script_bytes == 0) {
    return after < grid_.chunks() ? grid_.ElementsOf(after) * sizeof(float) : 0;
  }
  const uint64_t first = uint64_t{after} * wire::kChunkBytes;
  return first < slot.script_bytes
             ? std::min<uint64_t>(wire::kChunkBytes, slot.script_bytes - first)
             : 0;
}

bool Donor::OnFrame(Time now, MemberId joiner, const Header& header, Effects& effects) {
  if (header.exchange.active != joiner || header.payload_bytes != 0) return false;
  const auto slot = joiners_.find(joiner);
  const bool known = slot != joiners_.end() && slot->second.id == header.exchange;
  switch (header.kind) {
    case Kind::kStateOpen:
    case Kind::kCarryOpen: {
      joiners_.erase(joiner);
      const bool accepted = open_ && joiners_.size() < kSlots && script_bytes_;
      Answer(joiner, accepted ? Kind::kStateAccept : Kind::kStateRefuse, header, effects);
      if (!accepted) return true;
      joiners_[joiner] = {
          .id = header.exchange, .deadline = now + kIdle, .script_bytes = *script_bytes_};
      effects.list.back().header.script_chunks =
          static_cast<uint32_t>((*script_bytes_ + wire::kChunkBytes - 1) / wire::kChunkBytes);
      return true;
    }
    case Kind::kStateRequest: {
      if (!known) {
        Answer(joiner, Kind::kStateRefuse, header, effects);
        return true;
      }
      const size_t bytes = BytesOf(slot->second, header.chunk);
      if (bytes == 0) return false;
      slot->second.deadline = now + kIdle;
      effects.list.push_back({.kind = Effect::Kind::kSendState,
                              .peer = joiner,
                              .header = {.kind = Kind::kStateChunk,
                                         .chunk = header.chunk,
                                         .exchange = header.exchange,
                                         .payload_bytes = static_cast<uint32_t>(bytes)},
                              .address = {}});
      return true;
    }
    case Kind::kStateClose:
      if (known) joiners_.erase(slot);
      return true;
    default:
      return false;
  }
}

void Donor::OnProgress(Time now, MemberId joiner) {
  const auto slot = joiners_.find(joiner);
  if (slot != joiners_.end()) slot->second.deadline = now + kIdle;
}

void Donor::OnTime(Time now, Effects& effects) {
  std::erase_if(joiners_, [now](const auto& entry) { return entry.second.deadline <= now; });
  for (const auto& [joiner, slot] : joiners_) {
    effects.wake_at = std::min(effects.wake_at, slot.deadline);
  }
}

}  // namespace grapevine::gossip
