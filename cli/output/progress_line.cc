#include "cli/output/progress_line.h"

#include <algorithm>

#include "fmt/format.h"

namespace grapevine::output {

std::string FormatProgress(const Progress& progress) {
  const std::string epoch = progress.total_epochs > 0
                                ? fmt::format("{:.2f}/{}", progress.epochs, progress.total_epochs)
                                : fmt::format("{:.0f}", progress.epochs);
  return fmt::format("{:5.1f}%  epoch {}  workers {}/{}  {:.0f} samples/s  {} left",
                     progress.fraction * 100, epoch, progress.ready_workers,
                     progress.desired_workers, progress.samples_per_second,
                     FormatDuration(progress.remaining_seconds));
}

std::string FormatDuration(std::optional<double> seconds) {
  if (!seconds) return "--:--";
  const auto whole = static_cast<int64_t>(std::max(0.0, *seconds) + 0.5);
  if (whole >= 3600) {
    return fmt::format("{}:{:02}:{:02}", whole / 3600, whole / 60 % 60, whole % 60);
  }
  return fmt::format("{}:{:02}", whole / 60, whole % 60);
}

}  // namespace grapevine::output
