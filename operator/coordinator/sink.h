#pragma once

#include <string>

#include "api/topology.pb.h"

namespace grapevine::coordinator {

using topology::v1::HubMessage;
using topology::v1::WorkerMessage;

// Takes the coordinator's messages to one worker: a stream of operator/grpc, or a test's list. Send
// and Close are called with the coordinator's lock held, so they must neither block nor call the
// coordinator. Thread-safe.
class Sink {
 public:
  virtual ~Sink() = default;

  // Queues a message. Returns false if the bounded queue is full: the worker does not read, and the
  // coordinator calls Close.
  virtual bool Send(const HubMessage& message) = 0;

  // Closes the stream once the queued messages are sent. OnDisconnect follows, from another thread.
  virtual void Close() = 0;
  // Closes it as an unavailable coordinator would. The worker logs `why`.
  virtual void TurnAway(const std::string& /*why*/) { Close(); }
};

}  // namespace grapevine::coordinator
