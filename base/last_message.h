#pragma once

#include <memory>
#include <span>

namespace grapevine {

// Also writes the latest log message to `memory`, zero-terminated: a process that shares this
// memory can read it after this one has died. Call it after StartLog, before any thread starts.
void KeepLastMessage(std::span<char> memory, std::shared_ptr<const void> owner);

}  // namespace grapevine
