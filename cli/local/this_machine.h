#pragma once

#include <cstddef>
#include <memory>
#include <string>

#include "absl/status/statusor.h"

namespace grapevine::local {

// The processors that this process may run on.
size_t Processors();

std::string HostName();

// The address by which other machines most likely reach this one: that of the default route's
// interface, IPv4 if it has one. Empty if there is only loopback.
std::string OwnAddress();

// A port that only listens, so that another machine can try if it gets through. Thread-safe.
class TrialPort {
 public:
  // `address` and errors as for ListenAt.
  static absl::StatusOr<std::unique_ptr<TrialPort>> Open(const std::string& address);
  ~TrialPort();

  std::string host() const;  // its IP
  int port() const;
  // Closes the connections that were made, which would fill its queue.
  void Drain() const;

 private:
  explicit TrialPort(int socket) : socket_(socket) {}
  const int socket_;
};

// A file in memory that this user's processes can read, as long as the object lives. Thread-safe.
class MemoryFile {
 public:
  explicit MemoryFile(const std::string& text);
  ~MemoryFile();
  MemoryFile(const MemoryFile&) = delete;
  MemoryFile& operator=(const MemoryFile&) = delete;

  std::string path() const;

 private:
  const int fd_;
};

}  // namespace grapevine::local
