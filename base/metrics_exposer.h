#pragma once

#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "base/http_server.h"
#include "prometheus/collectable.h"

namespace grapevine {

// Serves the metrics of its collectables at http://<address>/metrics, on a thread of its own, until
// it is destroyed, which takes milliseconds. Thread-safe.
class MetricsExposer {
 public:
  // `address` is host:port; port 0 picks a free one. Unavailable if it cannot listen,
  // InvalidArgument if there is no colon; both name the address. `others` answers for all paths but
  // /metrics; may be empty.
  static absl::StatusOr<std::unique_ptr<MetricsExposer>> Serve(
      const std::string& address,
      std::vector<std::shared_ptr<prometheus::Collectable>> collectables,
      HttpServer::Answer others = {});
  ~MetricsExposer();
  MetricsExposer(const MetricsExposer&) = delete;
  MetricsExposer& operator=(const MetricsExposer&) = delete;

  int port() const;

 private:
  class Server;
  explicit MetricsExposer(std::unique_ptr<Server> server);

  std::unique_ptr<Server> server_;
};

}  // namespace grapevine
