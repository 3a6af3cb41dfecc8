#include "cli/slurm/scontrol.h"

#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <sstream>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/ascii.h"
#include "base/log.h"
#include "base/run_to_end.h"
#include "base/tcp_address.h"
#include "fmt/format.h"

namespace grapevine::slurm {
namespace {

constexpr Duration kScontrolTimeout = 15s;
constexpr Duration kSrunTimeout = 10s;
constexpr Duration kLongestGraceTime = 3600s;

// Returns its output, with times in seconds since 1970.
absl::StatusOr<std::string> Scontrol(std::vector<std::string> arguments) {
  Command command{.arguments = std::move(arguments), .environment = {"SLURM_TIME_FORMAT=%s"}};
  command.arguments.insert(command.arguments.begin(), "scontrol");
  for (char** each = environ; *each != nullptr; ++each) {
    if (!std::string_view(*each).starts_with("SLURM_TIME_FORMAT="))
      command.environment.emplace_back(*each);
  }
  Ended ended = RunToEnd(command, kScontrolTimeout);
  if (ended.status.ok()) return std::move(ended.output);
  absl::StripAsciiWhitespace(&ended.errors);
  return ended.errors.empty() ? ended.status : absl::UnavailableError(ended.errors);
}

// Of the output of `scontrol show job`; empty if the field is missing or is a word, such as None.
std::string NumberInJob(std::string_view job, const std::string& field) {
  std::istringstream words{std::string(job)};
  for (std::string word; words >> word;) {
    if (!word.starts_with(field + "=")) continue;
    word.erase(0, field.size() + 1);
    return word.find_first_of("0123456789") == 0 ? word : "";
  }
  return "";
}

}  // namespace

std::string StartTimeOf(const Task& task) {
  if (const char* time = std::getenv("SLURM_JOB_START_TIME")) return time;  // not in older releases
  return NumberInJob(Scontrol({"show", "job", task.job}).value_or(""), "StartTime");
}

bool MustWaitForRequeue(std::string_view job, std::string_view version) {
  if (NumberInJob(job, "PreemptTime").empty() || NumberInJob(job, "Requeue") == "0") return false;
  std::pair release(0, 0);
  std::sscanf(std::string(version).c_str(), "%*s %9d.%9d", &release.first, &release.second);
  return release < std::pair(24, 5);
}

void WaitForRequeue(const Task& task, local::StopSignals& signals,
                    const std::function<void(const output::Message&)>& print) {
  if (task.node.empty() || signals.count() != 1 || signals.first() != SIGTERM) return;
  const auto job = Scontrol({"show", "job", task.job});
  if (!job.ok()) {
    return print(output::Warning(
        fmt::format("cannot ask Slurm whether this job is preempted, so it may not be requeued: {}",
                    std::string(job.status().message()))));
  }
  if (!MustWaitForRequeue(*job, Scontrol({"--version"}).value_or(""))) return;
  print(output::Info("waiting for Slurm to end this job, so that it is requeued"));
  const RealClock clock;
  const Time deadline = clock.Now() + kLongestGraceTime;
  while (clock.Now() < deadline && signals.count() == 1) signals.Wait(1s);
}

void RequeueIfSrunIsLost(const Task& task) {
  if (task.srun_host.empty() || TryToConnect(task.srun_host, task.srun_port, kSrunTimeout).ok())
    return;
  // Slurm also requeues a job that was cancelled or has finished.
  const auto job = Scontrol({"show", "job", task.job});
  if (job.ok() && !job->contains("JobState=RUNNING")) return;
  if (const auto requeued = Scontrol({"requeue", task.job}); !requeued.ok()) {
    LogWarn(
        "srun does not answer, and the job cannot be requeued: {}; cancel it, and submit it again "
        "with --resume",
        std::string(requeued.status().message()));
  }
}

}  // namespace grapevine::slurm
