#include "worker/script/idle_cores.h"

#include <sched.h>
#include <time.h>
#include <unistd.h>

#include <algorithm>
#include <cmath>
#include <fstream>
#include <sstream>
#include <string>
#include <utility>

namespace grapevine::script {
namespace {

double SecondsOf(clockid_t clock) {
  timespec now{};
  clock_gettime(clock, &now);
  return static_cast<double>(now.tv_sec) + static_cast<double>(now.tv_nsec) * 1e-9;
}

// 0 if the file does not begin with a number.
double FirstNumber(const std::filesystem::path& file) {
  double number = 0;
  std::ifstream(file) >> number;
  return number;
}

// The path of this process's cgroup of version 2, relative to /sys/fs/cgroup.
std::filesystem::path OwnCgroup(const std::filesystem::path& root) {
  std::ifstream groups(root / "proc/self/cgroup");
  for (std::string line; std::getline(groups, line);) {
    if (line.starts_with("0::/")) return line.substr(4);
  }
  return {};
}

}  // namespace

double ThreadCpuSeconds() { return SecondsOf(CLOCK_THREAD_CPUTIME_ID); }
double ProcessCpuSeconds() { return SecondsOf(CLOCK_PROCESS_CPUTIME_ID); }

std::vector<int> AllowedCores() {
  cpu_set_t allowed;
  std::vector<int> cores;
  if (sched_getaffinity(0, sizeof allowed, &allowed) != 0) return cores;
  for (int core = 0; core < CPU_SETSIZE; ++core) {
    if (CPU_ISSET(core, &allowed)) cores.push_back(core);
  }
  return cores;
}

IdleCores::IdleCores(std::vector<int> cores, std::filesystem::path root)
    : cores_(std::move(cores)), root_(std::move(root)) {}

void IdleCores::Update(Time now, double own_seconds) {
  if (last_ && now - last_->at < kInterval) return;
  Sample sample{.at = now, .idle_seconds = ReadIdleSeconds(), .own_seconds = own_seconds};
  ReadLimit(sample);
  if (last_) {
    const double seconds = ToSeconds(now - last_->at);
    double idle = (sample.idle_seconds - last_->idle_seconds) / seconds;
    if (sample.limit) {
      idle = std::min(idle, *sample.limit - (sample.used_seconds - last_->used_seconds) / seconds);
    }
    measured_seconds_ = std::min(measured_seconds_, ToSeconds(kMemory)) + seconds;
    const double weight = seconds / measured_seconds_;
    idle_ = std::lerp(idle_, std::max(idle, 0.0), weight);
    own_ = std::lerp(own_, (sample.own_seconds - last_->own_seconds) / seconds, weight);
  }
  last_ = sample;
}

double IdleCores::ReadIdleSeconds() const {
  std::ifstream stat(root_ / "proc/stat");
  double ticks = 0;
  for (std::string line; std::getline(stat, line) && line.starts_with("cpu");) {
    if (line.starts_with("cpu ")) continue;  // the sum of all cores
    int core = 0;
    double user = 0, nice = 0, system = 0, idle = 0, iowait = 0;
    std::istringstream(line.substr(3)) >> core >> user >> nice >> system >> idle >> iowait;
    if (std::ranges::contains(cores_, core)) ticks += idle + iowait;
  }
  return ticks / static_cast<double>(sysconf(_SC_CLK_TCK));
}

// The nearest limit: that of the container, or else that of its pod or its Slurm job.
void IdleCores::ReadLimit(Sample& sample) const {
  const std::filesystem::path groups = root_ / "sys/fs/cgroup";
  for (std::filesystem::path group = OwnCgroup(root_);; group = group.parent_path()) {
    double quota = 0, period = 0;
    if (std::ifstream(groups / group / "cpu.max") >> quota >> period && period > 0) {
      std::string name;
      double microseconds = 0;
      std::ifstream(groups / group / "cpu.stat") >> name >> microseconds;  // usage_usec is first
      sample.limit = quota / period;
      sample.used_seconds = microseconds * 1e-6;
      return;
    }
    if (!group.has_relative_path()) break;
  }
  // With cgroups of version 1, a container has its own group at the top.
  const double quota = FirstNumber(groups / "cpu/cpu.cfs_quota_us");
  const double period = FirstNumber(groups / "cpu/cpu.cfs_period_us");
  if (quota <= 0 || period <= 0) return;
  sample.limit = quota / period;
  sample.used_seconds = FirstNumber(groups / "cpuacct/cpuacct.usage") * 1e-9;
}

}  // namespace grapevine::script
