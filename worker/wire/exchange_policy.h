#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>

#include "api/exchange_spec.h"
#include "base/clock.h"
#include "worker/wire/encoding.h"

namespace grapevine::wire {

// Whom a member waits for between two steps.
enum class Pace : uint8_t {
  kFree,        // nobody, unless exchanges are short (see gossip::Engine::ExchangesFirst)
  kNeighbours,  // its neighbours: one exchange with each
  kEveryone,    // all members, whose weights are averaged at once
};

struct ExchangePolicy {
  Pace pace = Pace::kFree;  // never changes while a job runs
  bool star = false;        // all exchange with one member; never changes either
  bool momentum = false;    // exchanges average the momentum too; only with kNeighbours
  double per_step = 1;  // exchanges that an active member owes per own step; 0: none while training
  std::optional<Encoding> encoding = Encoding::kFloat32;  // nullopt: chosen for each link
  // Unless kGrpc, members average in each other's memory if they can reach it, and over a
  // connection of their own otherwise.
  api::Transport transport = api::Transport::kAuto;

  // Whether each member fits its exchanges to its own links.
  bool adapts() const { return pace == Pace::kFree && !star; }
  // The time between two exchanges that are owed.
  Duration Period(Duration step) const {
    return FromSeconds(ToSeconds(step) / std::max(per_step, 1e-3));
  }

  bool operator==(const ExchangePolicy&) const = default;
};

}  // namespace grapevine::wire
