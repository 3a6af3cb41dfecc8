#pragma once

#include "absl/synchronization/mutex.h"

namespace grapevine {

// Turns off Abseil's deadlock detection in the whole process. gRPC uses Abseil's locks, and
// distributions build them with it enabled. It costs more with each connection, and aborts the
// process if two locks are ever taken in both orders, even where that is safe. Thread-safe.
inline void EndDeadlockSearch() {
  absl::SetMutexDeadlockDetectionMode(absl::OnDeadlockCycle::kIgnore);
}

}  // namespace grapevine
