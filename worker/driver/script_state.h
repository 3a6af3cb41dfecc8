#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <span>

namespace grapevine::gossip {

// Bytes that do not change while somebody holds `owner`.
struct SharedBytes {
  std::span<const std::byte> bytes;
  std::shared_ptr<const void> owner;
};

// Access to the state that a script keeps beside the weights, in a format that only the script
// knows. Joiners copy it in place of momentum.
struct ScriptState {
  // Returns the latest state, never empty. nullopt if there is none yet; the call then requests one
  // from the script.
  std::function<std::optional<SharedBytes>()> read;
  // Memory for a donor's state, in which the script will read it. It lasts until the next call of
  // this or of `take`. Empty if there is none.
  std::function<std::span<std::byte>(size_t bytes)> allocate;
  // All of a donor's state is in that memory.
  std::function<void()> take;
};

}  // namespace grapevine::gossip
