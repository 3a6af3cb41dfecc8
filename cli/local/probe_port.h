#pragma once

#include <memory>
#include <string>

#include "absl/status/statusor.h"

namespace grapevine::local {

// A port that only listens, so that another node can test whether it can connect. Thread-safe.
class ProbePort {
 public:
  // `address` and errors as for ListenAt.
  static absl::StatusOr<std::unique_ptr<ProbePort>> Open(const std::string& address);
  ~ProbePort();

  std::string host() const;  // its IP
  int port() const;
  // Closes the connections that were made, which would fill its queue.
  void Drain() const;

 private:
  explicit ProbePort(int socket) : socket_(socket) {}
  const int socket_;
};

}  // namespace grapevine::local
