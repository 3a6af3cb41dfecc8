#pragma once

#include <deque>
#include <functional>
#include <memory>

#include "operator/coordinator/coordinator.h"
#include "tests/simulation/imitated_worker.h"

namespace grapevine::simulation {

// An imitated worker with a stream to a coordinator in the same process. What it is sent waits
// until its next turn. Thread-compatible.
class InProcessWorker : public ImitatedWorker {
 public:
  using ImitatedWorker::ImitatedWorker;

  bool connected() const { return session_ != 0; }
  bool closed() const;  // by the coordinator
  // What it was sent and has not read. REQUIRES: it has connected once.
  const std::deque<coordinator::HubMessage>& unread() const;

  void Connect(coordinator::Coordinator& coordinator);
  // `coordinator`: null when it is gone, and all its streams with it.
  void Disconnect(coordinator::Coordinator* coordinator);
  void Say(coordinator::Coordinator& coordinator, const coordinator::WorkerMessage& message);
  // To all that it was sent; `on_heard` is told of each before.
  void Answer(coordinator::Coordinator& coordinator,
              const std::function<void(const coordinator::HubMessage&)>& on_heard = {});

 private:
  struct Inbox;

  std::shared_ptr<Inbox> inbox_;
  coordinator::SessionId session_ = 0;
};

}  // namespace grapevine::simulation
