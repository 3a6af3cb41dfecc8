#include "tests/simulation/in_process_worker.h"

namespace grapevine::simulation {

struct InProcessWorker::Inbox final : coordinator::Sink {
  bool Send(const coordinator::HubMessage& message) override {
    messages.push_back(message);
    return true;
  }
  void Close() override { closed = true; }

  std::deque<coordinator::HubMessage> messages;
  bool closed = false;
};

bool InProcessWorker::closed() const { return inbox_ != nullptr && inbox_->closed; }

const std::deque<coordinator::HubMessage>& InProcessWorker::unread() const {
  return inbox_->messages;
}

void InProcessWorker::Connect(coordinator::Coordinator& coordinator) {
  inbox_ = std::make_shared<Inbox>();
  session_ = coordinator.Connect(inbox_);
  Say(coordinator, Register());
}

void InProcessWorker::Disconnect(coordinator::Coordinator* coordinator) {
  if (connected() && coordinator != nullptr) coordinator->OnDisconnect(session_);
  session_ = 0;
}

void InProcessWorker::Say(coordinator::Coordinator& coordinator,
                          const coordinator::WorkerMessage& message) {
  coordinator.OnMessage(session_, message);
}

void InProcessWorker::Answer(coordinator::Coordinator& coordinator,
                             const std::function<void(const coordinator::HubMessage&)>& on_heard) {
  for (auto& messages = inbox_->messages; !messages.empty(); messages.pop_front()) {
    if (on_heard) on_heard(messages.front());
    for (const auto& answer : OnMessage(messages.front())) Say(coordinator, answer);
  }
}

}  // namespace grapevine::simulation
