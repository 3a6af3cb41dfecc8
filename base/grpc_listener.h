#pragma once

#include <grpcpp/server_builder.h>

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "base/clock.h"

namespace grapevine {

struct GrpcListenerOptions {
  std::string address;  // as ListenAt takes it
  std::shared_ptr<::grpc::ServerCredentials> credentials;
  Duration patience = 2s;  // until a connection with unacknowledged data is closed
};

// Accepts the connections of a gRPC server, on a thread of its own. Once the process has had too
// many open files, gRPC's own listener never accepts again; this one does. Thread-safe.
class GrpcListener {
 public:
  // Listens, for the server that `builder` makes. Errors as ListenAt.
  static absl::StatusOr<std::unique_ptr<GrpcListener>> Listen(const GrpcListenerOptions& options,
                                                              ::grpc::ServerBuilder& builder);
  ~GrpcListener();  // accepts no more; destroy it before the server

  // Passes connections to the server, also those made since Listen. REQUIRES: the server has
  // started.
  void Start();
  int port() const;

 private:
  class Thread;
  explicit GrpcListener(std::unique_ptr<Thread> thread);
  std::unique_ptr<Thread> thread_;
};

}  // namespace grapevine
