#pragma once

#include <cstddef>
#include <string_view>

#include "base/clock.h"
#include "operator/controller/reconciler.h"

namespace grapevine::controller {

// What a controller reports, for metrics. Calls must return soon. The default does nothing.
// Thread-safe.
class Probe {
 public:
  enum class Outcome { kSuccess, kRequeueAfter, kError, kTerminalError };

  virtual ~Probe() = default;
  // A name was added from outside; `waiting` names wait now.
  virtual void OnAdded(size_t /*waiting*/) {}
  virtual void OnReconcileStarted(const Request&, Duration /*waited*/, size_t /*waiting*/) {}
  virtual void OnReconciled(const Request&, Outcome, Duration /*took*/) {}
};

// What a client reports about each call to an API server. Calls must return soon. Thread-safe.
class RequestProbe {
 public:
  virtual ~RequestProbe() = default;
  // `http_status` is 0 when no answer came.
  virtual void OnRequest(std::string_view method, std::string_view host, int http_status,
                         Duration took) = 0;
};

}  // namespace grapevine::controller
