#pragma once

#include <algorithm>
#include <cstdint>

namespace grapevine::coordinator {

// More than a member can reach (a thousand a second for thirty years), and small enough that the
// sum over millions of members does not overflow.
inline constexpr int64_t kMostCounted = 1'000'000'000'000;

// A report may hold any number. Pass a counter through this before adding or subtracting it.
inline int64_t Count(int64_t reported) { return std::clamp<int64_t>(reported, 0, kMostCounted); }

}  // namespace grapevine::coordinator
