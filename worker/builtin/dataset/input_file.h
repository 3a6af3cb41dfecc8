#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "absl/status/statusor.h"

namespace grapevine::dataset {

// The bytes of a file, plain or gzip. NotFound when it is not there; InvalidArgument when it is a
// broken gzip stream or holds more than `max_bytes` unpacked, so that no file can take more memory
// than that.
absl::StatusOr<std::vector<uint8_t>> ReadFile(const std::string& path, size_t max_bytes);

// Read-only bytes, in memory or in a file. Thread-safe.
class Bytes {
 public:
  virtual ~Bytes() = default;
  virtual size_t size() const = 0;
  // Copies out.size() bytes, starting at `offset`. InvalidArgument if the file has become shorter
  // or cannot be read any more. REQUIRES: offset + out.size() <= size().
  virtual absl::Status Read(size_t offset, std::span<uint8_t> out) const = 0;
};

std::shared_ptr<const Bytes> InMemory(std::vector<uint8_t> bytes);

// Opens a file without loading it: each read takes what it needs from the system's page cache,
// which all processes share. NotFound if it is missing, InvalidArgument if it cannot be opened. The
// file may be removed meanwhile, or replaced by renaming another one.
absl::StatusOr<std::shared_ptr<const Bytes>> OpenFile(const std::string& path);

}  // namespace grapevine::dataset
