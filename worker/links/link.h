#pragma once

#include <cstddef>

#include "worker/wire/average.h"

namespace grapevine::links {

// The terms of one averaging; the same at both ends.
struct Averaging {
  api::Encoding encoding = api::Encoding::kFloat32;  // how values are sent over a network
  bool momentum = false;   // the momentum too; REQUIRES: both stores mix it
  bool predicted = false;  // see wire::Range
};

// One end of a link between two members' stores, over which their weights are averaged without the
// transport. Must not outlive the store at this end. Its destruction ends an averaging under way.
// Lives on one thread.
class Link {
 public:
  virtual ~Link() = default;

  enum class State {
    kOpening,  // the other end is not there yet
    kReady,
    kAveraging,
    kBroken,  // of no use any more
  };
  // Continues what is under way. Returns after some milliseconds, or after one without progress.
  virtual State Advance() = 0;

  // Begins to average the weights x of this store and y of the other one: x += (y - x) / 2, y -=
  // the same. Whatever else is added to them meanwhile is kept. Where x or y is not finite, both
  // are left unchanged. REQUIRES: kReady.
  virtual void BeginAverage(const Averaging& terms) = 0;
  // From now on it goes beyond so many weights only to follow the other end: see
  // gossip::ExchangeLimit. A link may ignore that.
  virtual void Allow(size_t /*elements*/) {}
  // Weights averaged so far. While this grows, the other member is alive.
  virtual size_t mixed() const = 0;
  // Measured by the last averaging, once it has ended.
  virtual wire::MixResult sums() const = 0;
};

}  // namespace grapevine::links
