#include "cli/console/summary.h"

#include <algorithm>
#include <cstdint>

#include "base/text.h"
#include "fmt/format.h"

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

}  // namespace

std::string Summary(const files::Outcome& outcome, const files::RunFolder& folder,
                    output::Style style) {
  const nlohmann::json report = files::ReportJson(outcome);
  const nlohmann::json& accuracy = report["accuracy"];
  const std::string worker = style == output::Style::kTerminal ? "worker" : "member";
  std::string text = fmt::format(
      "{} {}: accuracy {}, {:.1f} s, {} joined, {} left, {} lost, {}\n", outcome.job,
      files::ToString(outcome.result),
      accuracy.is_number() ? fmt::format("{:.2f}%", accuracy.get<double>() * 100) : "unknown",
      outcome.seconds, Counted(outcome.stats.joined, worker), outcome.stats.left,
      outcome.stats.lost, AverageCount(outcome, worker));
  if (!accuracy.is_number() && report["loss"].is_number()) {
    text += fmt::format("loss {:.6g}\n", report["loss"].get<double>());
  }
  for (const auto& [name, value] : report["metrics"].items()) {
    if (value.is_number()) text += fmt::format("{} {:.6g}\n", name, value.get<double>());
  }
  if (!outcome.message.empty()) text += outcome.message + "\n";
  if (outcome.reason == "InvalidDataset") {
    text += "--dataset-path DIR names the folder with the data set\n";
  }
  if (!outcome.warning.empty()) text += fmt::format("warning: {}\n", outcome.warning);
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
