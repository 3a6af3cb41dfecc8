#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace grapevine::output {

struct Progress {
  double fraction = 0;  // of the job, 0 to 1
  double epochs = 0;
  int64_t total_epochs = 0;  // 0: unknown
  int ready_workers = 0;
  int desired_workers = 0;
  double samples_per_second = 0;
  std::optional<double> remaining_seconds;
};

// How `run`, `join` and `wait` show progress on a terminal:
// " 25.0%  epoch 1.50/6  workers 3/4  1234 samples/s  1:15 left".
std::string FormatProgress(const Progress& progress);

// "1:15" or "2:01:15"; "--:--" if unknown.
std::string FormatDuration(std::optional<double> seconds);

}  // namespace grapevine::output
