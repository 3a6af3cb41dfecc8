#include "worker/builtin/backend/onednn/threads.h"

#include <gtest/gtest.h>

#include <vector>

#include "fmt/format.h"

namespace grapevine::backend::onednn {
namespace {

// With as many parts as threads, more and fewer, again and again: what is written before is seen
// within, and what is written within is seen after it.
TEST(ForEachPart, RunsEachOnce) {
  for (const int threads : {1, 2, 4}) {
    SetThreads(threads);
    for (const int parts : {1, 2, 3, 8}) {
      SCOPED_TRACE(fmt::format("{} parts, {} threads", parts, threads));
      std::vector<int> runs(parts);
      for (int round = 1; round <= 50; ++round) {
        const int before = round;
        ForEachPart(parts, [&](int part) { runs[part] += before; });
        ASSERT_EQ(runs, std::vector<int>(parts, round * (round + 1) / 2));
      }
    }
  }
}

TEST(ForEachPart, DoesNothingForNone) {
  ForEachPart(0, [](int) { FAIL(); });
}

}  // namespace
}  // namespace grapevine::backend::onednn
