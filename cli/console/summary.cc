#include "cli/console/summary.h"

#include <algorithm>
#include <cstdint>

#include "base/text.h"
#include "fmt/format.h"
#include "operator/training_job/status/health_reports.h"

namespace grapevine::console {
namespace {

// How often models were averaged. `worker` is the style's word for a worker.
std::string AverageCount(const files::Outcome& outcome, const std::string& worker) {
  if (outcome.algorithm != "AllReduce") {
    return Counted(outcome.stats.exchanges.completed, "exchange");
  }
  int64_t most = 0;
  for (const coordinator::MemberStats& member : outcome.stats.members) {
    most = std::max(most, member.averages);
  }
  return fmt::format("{} of all {}s", Counted(most, "average"), worker);
}

std::string Percent(const nlohmann::json& fraction) {
  return fraction.is_number() ? fmt::format("{:.2f}%", fraction.get<double>() * 100) : "unknown";
}

std::string PlainFigures(const files::Outcome& outcome, const nlohmann::json& accuracy) {
  return fmt::format("accuracy {}, {:.1f} s, {} joined, {} left, {} lost, {}", Percent(accuracy),
                     outcome.seconds, Counted(outcome.stats.joined, "member"), outcome.stats.left,
                     outcome.stats.lost, AverageCount(outcome, "member"));
}

// Leaves out how many workers have left, because all but one script do so at the end of a job.
std::string TerminalFigures(const files::Outcome& outcome, const nlohmann::json& accuracy) {
  std::string text = accuracy.is_number() ? fmt::format("accuracy {}, ", Percent(accuracy)) : "";
  text += fmt::format("{:.1f} s", outcome.seconds);
  if (outcome.stats.joined == 0) return text;
  text += fmt::format(", {} joined", Counted(outcome.stats.joined, "worker"));
  if (outcome.stats.lost > 0) text += fmt::format(", {} lost", outcome.stats.lost);
  return text + ", " + AverageCount(outcome, "worker");
}

}  // namespace

std::string Summary(const files::Outcome& outcome, const files::RunFolder& folder,
                    output::Style style) {
  const nlohmann::json report = files::ReportJson(outcome);
  const nlohmann::json& accuracy = report["accuracy"];
  const bool terminal = style == output::Style::kTerminal;
  std::string text =
      fmt::format("{} {}: {}\n", outcome.job, files::ToString(outcome.result),
                  terminal ? TerminalFigures(outcome, accuracy) : PlainFigures(outcome, accuracy));
  const auto worded = [terminal](const std::string& message) {
    return terminal ? output::WithoutPods(message) : message;
  };
  if (!accuracy.is_number() && report["loss"].is_number()) {
    text += fmt::format("loss {:.6g}\n", report["loss"].get<double>());
  }
  for (const auto& [name, value] : report["metrics"].items()) {
    if (value.is_number()) text += fmt::format("{} {:.6g}\n", name, value.get<double>());
  }
  if (!outcome.message.empty()) text += worded(outcome.message) + "\n";
  if (outcome.reason == "InvalidDataset") {
    text += "--dataset-path DIR names the folder with the data set\n";
  }
  if (!outcome.warning.empty()) text += fmt::format("warning: {}\n", worded(outcome.warning));
  for (const api::UnhealthyWorker& worker : outcome.unhealthy_workers) {
    text += fmt::format("warning: worker {}\n", training_job::DescribeHealth(worker));
  }
  if (!outcome.stats.final_checkpoint.empty()) {
    text += fmt::format("checkpoint {}\n", outcome.stats.final_checkpoint);
  }
  for (const files::EventRecord& event : outcome.events) {
    if (!event.at) text += fmt::format("never fired: {}\n", event.what);
  }
  text += fmt::format("logs in {}\n", folder.logs());
  const bool can_resume = outcome.reason != "InvalidCheckpoint" && folder.HasCheckpoint();
  if (outcome.result != files::JobResult::kSucceeded && can_resume) {
    text += fmt::format("--resume {} continues from its checkpoint\n", outcome.uid);
  }
  return text;
}

}  // namespace grapevine::console
