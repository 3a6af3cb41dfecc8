#pragma once

#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/clock.h"
#include "base/tls_link.h"
#include "operator/authority/verdict.h"
#include "operator/coordinator/coordinator.h"

namespace grpc {
class Service;
}

namespace grapevine::grpc_service {

struct TopologyServerOptions {
  std::string listen = "127.0.0.1:0";              // host:port; port 0 takes a free one
  TlsIdentitySource identity;                      // empty: no TLS
  authority::Judge judge;                          // checks who registers; empty: all may
  std::shared_ptr<::grpc::Service> extra_service;  // served at the same port; may be null
  // How long a stream may take to send its first message. If more than `max_silent` streams have
  // sent none, the oldest of them is closed.
  Duration first_message_timeout = 10s;
  size_t max_silent = 4096;
};

// Serves the coordinator over gRPC: one bidirectional stream per worker. Thousands of streams share
// the library's few threads; a worker that does not read is cut off once kMaxQueued messages wait
// for it. The coordinator gets a worker's registration only after it was judged; until then the
// stream is not read. Thread-safe.
class TopologyServer {
 public:
  static constexpr size_t kMaxQueued = 256;

  // Unavailable if the port is taken. `coordinator` must outlive the server and the judge's last
  // call of `done`.
  static absl::StatusOr<std::unique_ptr<TopologyServer>> Start(
      coordinator::Coordinator& coordinator, const TopologyServerOptions& options);
  // Closes every stream and waits for the calls under way.
  ~TopologyServer();

  int port() const;

 private:
  class Running;
  explicit TopologyServer(std::unique_ptr<Running> running);
  std::unique_ptr<Running> running_;
};

}  // namespace grapevine::grpc_service
