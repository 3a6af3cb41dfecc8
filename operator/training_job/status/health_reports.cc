#include "operator/training_job/status/health_reports.h"

#include "fmt/format.h"

namespace grapevine::training_job {

std::string DescribeHealth(const api::UnhealthyWorker& worker) {
  const char* verb = worker.state == api::kRecovered  ? "has recovered"
                     : worker.state == api::kReplaced ? "was replaced"
                     : worker.state == api::kLeft     ? "has left"
                                                      : "is suspect";
  return fmt::format("{}{}{} {} ({}): {}", worker.pod, worker.node.empty() ? "" : " on node ",
                     worker.node, verb, worker.reason, worker.message);
}

std::string WithoutUnhealthyWorkers(const std::string& message) {
  if (message.starts_with(kUnhealthyWorkersHeading)) return "";
  return message.substr(0, message.find(fmt::format("; {}", kUnhealthyWorkersHeading)));
}

std::vector<HealthReports::Report> HealthReports::Update(
    const std::vector<api::UnhealthyWorker>& workers, Time now) {
  std::vector<Report> reports;
  auto before = std::exchange(reported_, {});
  for (const api::UnhealthyWorker& worker : workers) {
    const std::pair key(worker.member, worker.reason);
    Reported& last = reported_[key] = before[key];
    if (last.state == worker.state) continue;
    const bool is_new = last.state.empty();
    if (is_new || now - last.period_start >= kPeriod) last = {.period_start = now};
    const bool is_final = worker.state == api::kReplaced || worker.state == api::kLeft;
    if (last.count >= kMostPerPeriod && !is_final) continue;
    last.state = worker.state;
    ++last.count;
    reports.push_back({.warning = is_new || worker.state != api::kRecovered,
                       .reason = worker.reason,
                       .text = "worker " + DescribeHealth(worker)});
  }
  return reports;
}

}  // namespace grapevine::training_job
