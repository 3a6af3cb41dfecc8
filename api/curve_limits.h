#pragma once

#include <cstddef>

namespace grapevine::api {

// The limits of a job's curves.
inline constexpr size_t kMostLoggedCurves = 100;
inline constexpr size_t kMostCurves = kMostLoggedCurves + 60;  // with those of the result
inline constexpr size_t kLongestCurveName = 200;               // bytes
// That wait to be sent, and so the most in one message. Further ones are dropped.
inline constexpr size_t kMostUnsentPoints = 15'000;

}  // namespace grapevine::api
