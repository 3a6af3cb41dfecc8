#pragma once

#include <atomic>
#include <vector>

#include "base/clock.h"
#include "base/mutex.h"
#include "tests/worker/transport/forwarding_transport.h"

namespace grapevine::bench {

// Passes everything on and notes when each exchange ended at this end: the first Poll after its own
// Done was sent and the peer's was received, which is when the driver had dealt with both.
//
// Lives on the gossip thread; AwaitExchanges is Thread-safe.
class WatchedTransport final : public transport::ForwardingTransport {
 public:
  using ForwardingTransport::ForwardingTransport;

  // Waits until `count` exchanges have ended since the start, and returns when the last of them
  // did; Time::max() when that has not happened by `deadline`.
  Time AwaitExchanges(int count, Time deadline);

  void Send(transport::MemberId peer, transport::Frame frame) override;
  void Poll(Time deadline, std::vector<transport::Event>& events) override;

 private:
  int dones_ = 0;  // of the exchange under way; two make its end

  Mutex mutex_;
  CondVar ended_;
  int exchanges_ ABSL_GUARDED_BY(mutex_) = 0;
  Time last_end_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grapevine::bench
