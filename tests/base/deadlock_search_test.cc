#include "base/deadlock_search.h"

#include <gtest/gtest.h>

#include <utility>

namespace grapevine {
namespace {

TEST(DeadlockSearch, LocksMayBeTakenInEitherOrder) {
  EndDeadlockSearch();
  absl::Mutex first, second;
  for (const auto& [outer, inner] : {std::pair(&first, &second), {&second, &first}}) {
    absl::MutexLock outer_lock(outer);
    absl::MutexLock inner_lock(inner);
  }
}

}  // namespace
}  // namespace grapevine
