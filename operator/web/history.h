#pragma once

#include <array>
#include <cstddef>
#include <vector>

#include "nlohmann/json.hpp"
#include "operator/coordinator/job_stats.h"

namespace grapevine::web {

// A job's time series, in at most kMostPoints points of 56 bytes. When there would be
// more, every second one is dropped, and new ones are taken half as often. Members that came and
// went are totals, so that none is lost with a point. Thread-compatible.
class History {
 public:
  static constexpr size_t kMostPoints = 1000;

  static constexpr double kFirstInterval = 0.25;  // seconds between two points at first

  // Whether it is time for a new point, `seconds` after the job was created.
  bool Takes(double seconds) const;
  void Add(double seconds, const coordinator::JobStats& stats);

  // {"seconds": [0, 1], "samplesPerSecond": [null, 2303], ...}, with null for what was not known.
  nlohmann::json Columns() const;

 private:
  static constexpr const char* kColumns[] = {
      "seconds", "samplesPerSecond", "consensusDistance", "members", "joined", "left", "lost"};
  using Point = std::array<double, std::size(kColumns)>;

  std::vector<Point> points_;
  double interval_ = kFirstInterval;
};

}  // namespace grapevine::web
