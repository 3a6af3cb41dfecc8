#pragma once

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "base/mutex.h"
#include "worker/transport/transport.h"

namespace grapevine::transport {

class InProcessTransport;

// Connects the members of one process, in place of a network. Must outlive its endpoints. One lock
// guards all of them; it is held only while pointers move, since no payload is copied.
//
// Thread-safe.
class Switch {
 public:
  Switch() = default;
  Switch(const Switch&) = delete;
  Switch& operator=(const Switch&) = delete;

 private:
  friend class InProcessTransport;

  Mutex mutex_;
  std::map<std::string, InProcessTransport*> endpoints_ ABSL_GUARDED_BY(mutex_);
};

// The transport between members that are threads of one process. Frames are not copied: the
// receiver reads the sender's own snapshot.
//
// A link is dialled, checked and broken at both ends in one step. A receiver that leaves
// kMaxFramesWaiting frames of one peer unread loses that link, which bounds the memory.
//
// Lives on the gossip thread, with the exceptions that transport.h names.
class InProcessTransport final : public Transport {
 public:
  static constexpr size_t kMaxFramesWaiting = 256;

  // Attaches to `network` under `name`, which no other endpoint may hold now; the destructor
  // detaches and breaks all links.
  InProcessTransport(Switch& network, std::string name);
  ~InProcessTransport() override;

  const std::string& address() const override { return name_; }
  void SetIdentity(const Identity& identity) override;
  void SetAddress(MemberId peer, const std::string& address) override;
  void Forget(MemberId peer) override;
  void Send(MemberId peer, Frame frame) override;
  void Poll(Time deadline, std::vector<Event>& events) override;
  void Wake() override;
  Traffic traffic() const override;

 private:
  struct Link {
    InProcessTransport* remote = nullptr;
    size_t frames_waiting = 0;  // in our inbox
  };
  // Events that a broken link leaves behind, to be destroyed after the lock is released.
  using Garbage = std::vector<Event>;

  // The switch's mutex guards all of the state below, in every endpoint.
  InProcessTransport* Dial(MemberId peer) ABSL_EXCLUSIVE_LOCKS_REQUIRED(network_.mutex_);
  // REQUIRES: the mutex is held. Not annotated, since it is also called on the far end, and the
  // analysis does not know that both have the same mutex.
  void Push(Event event);
  // Reports the loss only to the far end.
  void Break(MemberId peer, const char* reason) ABSL_EXCLUSIVE_LOCKS_REQUIRED(network_.mutex_);
  void BreakAll(const char* reason) ABSL_EXCLUSIVE_LOCKS_REQUIRED(network_.mutex_);
  void DropFrom(MemberId peer, Garbage& garbage) ABSL_EXCLUSIVE_LOCKS_REQUIRED(network_.mutex_);

  Switch& network_;
  const std::string name_;
  CondVar happened_;
  std::optional<Identity> identity_;
  std::map<MemberId, std::string> addresses_;
  std::map<MemberId, Link> links_;
  std::deque<Event> inbox_;
  bool woken_ = false;
  Traffic traffic_;
};

}  // namespace grapevine::transport
