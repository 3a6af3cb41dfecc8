#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "api/topology.pb.h"
#include "base/clock.h"

namespace grapevine::coordinator {

// Measures the pauses of one member, from the activity in its reports. A pause is a time in which
// the member has work and makes no progress. Thread-compatible.
class StallDetector {
 public:
  static constexpr Duration kReportLasts = 3s;  // for evaluates(); one comes each second

  void OnReport(const topology::v1::Report& report, Time now);
  void Forgive(Duration pause) { since_ += pause; }

  // Whether it has just reported that it evaluates or saves as the chief.
  bool evaluates(Time now) const;

  // All as of the last report.
  bool known() const { return activity_.has_value(); }  // a script reports none at first
  // Whether it evaluates or saves as the chief, or runs the code after finish().
  bool may_be_writing() const;
  Duration pause() const { return pause_; }
  bool stalled() const;
  // For the user: the length and place of the pause. REQUIRES: known().
  std::string Describe() const;

 private:
  std::optional<topology::v1::Activity> activity_;
  int64_t steps_ = 0;
  Time reported_at_{};
  Time since_{};  // the first report with this activity
  Duration pause_{};
  std::map<topology::v1::Activity::Place, Duration> longest_;  // of the pauses that have ended
};

}  // namespace grapevine::coordinator
