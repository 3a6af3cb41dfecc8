#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "api/topology.pb.h"
#include "operator/coordinator/job_stats.h"

namespace grapevine::coordinator {

// Averages the values that a job's workers log, for each name and step. Steps are rounded up to
// four digits, so a curve has at most 9,000 points for each power of ten. A point is open until
// all workers have passed its step. Thread-compatible.
class Curves {
 public:
  static constexpr size_t kMostDrawn = 400;  // points of each curve
  static constexpr int64_t kLastStep = 1'000'000'000'000'000;

  // Ignores a value for a point that is closed, and one beyond the limits of api/curve_limits.h.
  void Add(const std::string& name, int64_t step, double value);
  // Closes the points before this step, and the oldest ones if too many are open. Returns them by
  // ascending step.
  std::vector<topology::v1::Point> Close(int64_t before);
  // The job may train steps again. A curve's next point replaces those from its step on.
  void Reopen();

  // Evenly spaced closed points, with the last one. Never null.
  std::shared_ptr<const DrawnCurves> drawn() const { return drawn_; }

 private:
  struct Sum {
    double total = 0;
    int64_t count = 0;
  };
  struct Curve {
    int64_t closed_step = -1;   // of its last closed point
    int64_t closed = 0;         // points
    int64_t stride = 1;         // every so many of them are drawn
    bool ends_between = false;  // the last drawn point is not one of those
  };

  static void Draw(const topology::v1::Point& point, Curve& curve, DrawnCurve& drawn);

  std::map<std::pair<int64_t, std::string>, Sum> open_;
  std::map<std::string, Curve> curves_;
  std::shared_ptr<const DrawnCurves> drawn_ = std::make_shared<DrawnCurves>();
};

}  // namespace grapevine::coordinator
