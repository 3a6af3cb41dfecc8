#pragma once

#include <cstddef>
#include <span>

namespace grapevine {

// Maps files that may be larger than the memory. All functions are thread-safe.

// For reading and writing. Empty on failure.
std::span<std::byte> MapShared(int file, size_t bytes);
void Unmap(std::span<std::byte> mapping);

// Call it for each piece of a pass from front to back, so that only a few megabytes of the mapping
// stay resident. The content stays in the file. Ignores memory that is not from MapShared.
void DropPages(std::span<const std::byte> piece);

}  // namespace grapevine
