#pragma once

#include <functional>
#include <memory>
#include <string>

#include "base/clock.h"
#include "worker/control/session.h"

namespace grapevine::control {

struct TopologyClientOptions {
  std::string coordinator_address;  // host:port
  // The authorities to trust for the coordinator, as PEM; read at each dial. Empty: the coordinator
  // is reached in clear.
  std::function<std::string()> trusted;
  SessionOptions session;
};

// The control thread of a worker and its stream to the coordinator, opened again with backoff
// whenever it breaks. Thread-safe, except that the session and the parts live on its thread.
class TopologyClient {
 public:
  // `parts` and `clock` must outlive the client.
  TopologyClient(const TopologyClientOptions& options, Parts& parts, const Clock& clock);
  ~TopologyClient();  // stops first

  void Start();
  // Runs `work(session)` soon on the control thread, in order. From any thread; dropped after Stop.
  void Post(std::function<void(Session&)> work);
  // Waits until the coordinator has read what the session has sent, at most until `deadline`, and
  // ends the thread.
  void Stop(Time deadline);

 private:
  class Thread;
  std::unique_ptr<Thread> thread_;
};

}  // namespace grapevine::control
