#pragma once

#include <cstddef>
#include <cstdint>

#include "base/clock.h"

// The numbers by which a worker counts as unhealthy. docs/reference/limits.md is generated from
// them. Those that depend on a script's optimiser are in python/grapevine/_optimizers/measures.py.
namespace grapevine::api {

// --- a worker checks each of its updates: see train::UpdateGuard ---

// A large update exceeds each of these three factors.
inline constexpr double kOverMedianSize = 100;
inline constexpr double kOverHighestMedian = 20;
inline constexpr double kOverMedianLength = 10;
// The updates of which a median is taken.
inline constexpr size_t kLeastInMedian = 8;
inline constexpr size_t kMostInMedian = 32;
// Up to this share of the weights' norm, a script's update is never large. Rounding the weights to
// bfloat16 changes them by up to 1/256.
inline constexpr double kHarmlessShare = 0.005;
// An update within this factor of its weight decay does not enter the median.
inline constexpr double kOverDecay = 1.5;
// A deliberate edit is more than this many times as long as the steps in it.
inline constexpr double kEditOverSteps = 10;
// It is at most this many times as long as the weights.
inline constexpr double kEditOverWeights = 2;
// After so many updates in a row that are not finite, a worker that nobody replaces fails.
inline constexpr int kMostNotFinite = 20;

// --- the coordinator compares the workers' updates: see coordinator::UpdateMonitor ---

// A suspect worker has recovered after so many healthy updates.
inline constexpr int64_t kRecoveryUpdates = 32;
// So many healthy updates make up for a bad one.
inline constexpr double kHealthyForOneBad = 4;
// A worker relapses with so many bad updates that are not made up for.
inline constexpr double kPersistentBadUpdates = 5;
// It also relapses with so many series of them, if that is over kOverOthersSeries times as many as
// all other workers have had together.
inline constexpr int64_t kRepeatedSeries = 2;
inline constexpr int64_t kOverOthersSeries = 2;
// So long after a relapse, the reports of other workers cover later steps than those of the
// relapse.
inline constexpr Duration kReportDelay = 2s;
// So long, other workers may take to show the same problem.
inline constexpr Duration kPeerPatience = 10s;
// A worker's median over that of the others, from which it is suspect or replaced. That must last
// for kPeerPatience, and for kRecoveryUpdates of the worker and of the others.
inline constexpr double kSuspectRatio = 20;
inline constexpr double kReplaceRatio = 100;

// --- the coordinator measures pauses: see coordinator::StallDetector ---

// A stall is so many times as long as the longest earlier pause in the same place.
inline constexpr int kStallFactor = 5;
// Its least length in a loader or a step.
inline constexpr Duration kLeastStallInSteps = 30s;
// Its least length elsewhere, and in the first kCompilingSteps, which may compile the model.
inline constexpr Duration kLeastStall = 120s;
inline constexpr int64_t kCompilingSteps = 3;

}  // namespace grapevine::api
