#include "cli/files/report.h"

#include <algorithm>
#include <cerrno>
#include <cmath>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <map>
#include <utility>

#include "absl/status/status.h"
#include "api/training_job.h"
#include "base/json_dump.h"
#include "base/secret.h"
#include "fmt/format.h"
#include "operator/coordinator/last_evaluation.h"

namespace grapevine::files {
namespace {

using nlohmann::json;

// The report's name until it is whole. It is random, so that it is no file of the user.
std::string UnfinishedName(const std::string& path) {
  return fmt::format("{}.{}.part", path, RandomText(8));
}

json Number(std::optional<double> value) {
  return value && std::isfinite(*value) ? json(*value) : json(nullptr);
}

json Exchanges(const coordinator::ExchangeTotals& totals) {
  const auto quantile = [&](double share) {  // an estimate from buckets
    return std::min(api::ExchangeQuantileSeconds(totals.seconds, share), totals.seconds_max);
  };
  return {{"completed", totals.completed}, {"busy", totals.busy},
          {"refused", totals.refused},     {"timed_out", totals.timed_out},
          {"torn", totals.torn},           {"seconds_p50", quantile(0.5)},
          {"seconds_p99", quantile(0.99)}, {"seconds_max", totals.seconds_max}};
}

json SettledBy(const std::optional<api::Meeting>& meeting) {
  if (!meeting || meeting->way == api::Meeting::Way::kNone) return nullptr;
  return meeting->way == api::Meeting::Way::kTree ? "tree" : "exchanges";
}

json Events(const std::vector<EventRecord>& events) {
  json list = json::array();
  for (const EventRecord& event : events) {
    list.push_back({{"at", Number(event.at)},
                    {"what", event.what},
                    {"fired", event.at.has_value()},
                    {"noticed_after", Number(event.noticed_after)},
                    {"published_after", Number(event.published_after)}});
  }
  return list;
}

json Exchange(const std::optional<api::ExchangeStatus>& exchange) {
  if (!exchange) return nullptr;
  const double speed = exchange->megabits_per_second;
  return {{"encoding", exchange->encoding},
          {"every_steps", exchange->every_steps},
          {"megabits_per_second", speed > 0 ? json(speed) : json(nullptr)}};
}

json Members(const std::vector<coordinator::MemberStats>& members) {
  json list = json::array();
  for (const coordinator::MemberStats& member : members) {
    list.push_back({{"id", member.id},
                    {"pod", member.pod},
                    {"device", member.device.empty() ? "CPU" : member.device},
                    {"steps", member.steps},
                    {"samples", member.samples},
                    {"samples_per_second", Number(member.samples_per_second)},
                    {"exchanges", member.exchanges},
                    {"averages", member.averages},
                    {"missed_averages", member.missed_averages},
                    {"mean_staleness_steps", Number(member.mean_staleness_steps)},
                    {"trainer_seconds", Number(member.trainer_seconds)},
                    {"blocked_seconds", Number(member.blocked_seconds)},
                    {"copy_seconds", Number(member.copy_seconds)},
                    {"bytes_sent", member.bytes_sent},
                    {"bytes_received", member.bytes_received}});
  }
  return list;
}

json Warnings(const std::map<std::string, std::string>& warnings) {
  json list = json::array();
  for (const auto& [reason, message] : warnings) {
    list.push_back({{"reason", reason}, {"message", message}});
  }
  return list;
}

json UnhealthyWorkers(const std::vector<api::UnhealthyWorker>& workers) {
  json list = json::array();
  for (const api::UnhealthyWorker& worker : workers) list.push_back(api::ToJson(worker));
  return list;
}

}  // namespace

const char* ToString(JobResult result) {
  switch (result) {
    case JobResult::kSucceeded:
      return "Succeeded";
    case JobResult::kFailed:
      return "Failed";
    case JobResult::kStopped:
      return "Stopped";
  }
  return "";
}

json ReportJson(const Outcome& outcome) {
  const coordinator::JobStats& stats = outcome.stats;
  const coordinator::Evaluation* last = LastEvaluation(stats);
  json metrics = json::object();
  if (last != nullptr) {
    for (const auto& [name, value] : last->metrics) metrics[name] = Number(value);
  }
  // After a restart from a checkpoint, the count may be lower than it was at the start.
  const int64_t trained = std::max<int64_t>(0, stats.samples - stats.samples_before);
  const double rate =
      outcome.training_seconds > 0 ? static_cast<double>(trained) / outcome.training_seconds : 0;
  return {{"job", outcome.job},
          {"name", outcome.name},
          {"uid", outcome.uid},
          {"algorithm", outcome.algorithm},
          {"state", ToString(outcome.result)},
          {"message", outcome.message},
          {"warning", outcome.warning},
          {"warnings", Warnings(stats.warnings)},
          {"summary", stats.summary},
          {"diverged", outcome.diverged},
          {"unhealthy_workers", UnhealthyWorkers(outcome.unhealthy_workers)},
          {"seconds", outcome.seconds},
          {"training_seconds", outcome.training_seconds},
          {"data_epochs", stats.data_epochs},
          {"total_data_epochs", stats.total_data_epochs},
          {"samples", stats.samples},
          {"samples_per_second", rate},
          {"accuracy", last ? Number(last->accuracy) : json(nullptr)},
          {"loss", last ? Number(last->loss) : json(nullptr)},
          {"test_samples", last && last->samples > 0 ? json(last->samples) : json(nullptr)},
          {"metrics", std::move(metrics)},
          {"members", {{"joined", stats.joined}, {"left", stats.left}, {"lost", stats.lost}}},
          {"exchanges", Exchanges(stats.exchanges)},
          {"exchange", Exchange(stats.exchange)},
          {"events", Events(outcome.events)},
          {"consensus_distance", Number(stats.consensus_distance)},
          {"settled", stats.meeting && stats.meeting->met()},
          {"settled_by", SettledBy(stats.meeting)},
          {"settling_seconds", stats.meeting ? json(stats.meeting->seconds) : json(nullptr)},
          {"graph", {{"epoch", stats.graph_epoch}, {"changes", stats.graph_changes}}},
          {"final_checkpoint", stats.final_checkpoint},
          {"per_member", Members(stats.members)}};
}

absl::Status CheckReportPath(const std::string& path) {
  std::error_code error;
  const std::filesystem::file_status found = std::filesystem::status(path, error);
  if (std::filesystem::exists(found) && !std::filesystem::is_regular_file(found)) {
    return absl::InvalidArgumentError(fmt::format("--report must be a regular file, got {}", path));
  }
  const std::string unfinished = UnfinishedName(path);
  const bool writable = std::ofstream(unfinished, std::ios::trunc).good();
  const int reason = errno;
  if (!writable) {
    return absl::InvalidArgumentError(
        fmt::format("--report: cannot write {}: {}", path, std::strerror(reason)));
  }
  std::filesystem::remove(unfinished, error);
  return absl::OkStatus();
}

absl::Status WriteReport(const std::string& path, const json& report) {
  const std::string unfinished = UnfinishedName(path);
  std::ofstream file(unfinished, std::ios::trunc);
  file << DumpJson(report, {.indent = 2, .ascii = true}) << '\n';
  file.close();
  if (!file) {
    std::remove(unfinished.c_str());
    return absl::UnavailableError(fmt::format("--report: cannot write {}", path));
  }
  if (std::rename(unfinished.c_str(), path.c_str()) != 0) {
    return absl::UnavailableError(
        fmt::format("--report: cannot rename {} to {}", unfinished, path));
  }
  return absl::OkStatus();
}

}  // namespace grapevine::files
