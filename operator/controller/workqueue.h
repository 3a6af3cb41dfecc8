#pragma once

#include <cstddef>
#include <deque>
#include <optional>
#include <set>

#include "operator/controller/reconciler.h"

namespace grapevine::controller {

// A queue of names to reconcile: first in, first out, with two guarantees. A name waits at most
// once, however often it is added. And it is never handed out again before Done; if it was added in
// between, it waits again from then on. So no change is missed, and a burst of changes is one call.
// Thread-compatible; use DelayingQueue to share it between threads.
class Workqueue {
 public:
  // Returns false if the name is waiting already, or will be once it is done.
  bool Add(const Request& request);
  // Takes the name that has waited longest. The caller must call Done for it.
  std::optional<Request> Take();
  // REQUIRES: `request` was taken and is not done. True when it waits again.
  bool Done(const Request& request);

  size_t waiting() const { return order_.size(); }

 private:
  std::deque<Request> order_;
  std::set<Request> dirty_;  // added since last taken; those also in taken_ are not in order_
  std::set<Request> taken_;
};

}  // namespace grapevine::controller
