#include "cli/console/summary.h"

#include <algorithm>
#include <cstdint>
#include <string_view>

#include "base/printable.h"
#include "base/text.h"
#include "cli/files/stored_run.h"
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

std::string PlainFigures(const files::Outcome& outcome) {
  return fmt::format("{:.1f} s, {} joined, {} left, {} lost, {}", outcome.seconds,
                     Counted(outcome.stats.joined, "member"), outcome.stats.left,
                     outcome.stats.lost, AverageCount(outcome, "member"));
}

// Leaves out how many workers have left, because all but one script do so at the end of a job.
std::string TerminalFigures(const files::Outcome& outcome) {
  std::string text = fmt::format("{:.1f} s", outcome.seconds);
  if (outcome.stats.joined == 0) return text;
  text += fmt::format(", {} joined", Counted(outcome.stats.joined, "worker"));
  if (outcome.stats.lost > 0) text += fmt::format(", {} lost", outcome.stats.lost);
  return text + ", " + AverageCount(outcome, "worker");
}

std::string Traffic(int64_t bytes) {
  const bool large = bytes >= 1'000'000'000;
  return fmt::format("workers sent each other {:.1f} {} through sockets",
                     static_cast<double>(bytes) / (large ? 1e9 : 1e6), large ? "GB" : "MB");
}

// True if `line` begins like one of the lines that programs look for in the output.
bool ImitatesOwnLine(std::string_view line, const std::string& job) {
  for (const char* result : {"Succeeded", "Failed", "Stopped"}) {
    if (line.starts_with(fmt::format("{} {}", job, result))) return true;
  }
  for (const char* start :
       {" ", "warning:", "grapevine:", "checkpoint ", "never fired:", "logs in ", "--"}) {
    if (line.starts_with(start)) return true;
  }
  line.remove_prefix(std::min(line.find_first_not_of("0123456789."), line.size()));
  return line.starts_with("s  ") || line.starts_with("%  ");  // a message's time, or the progress
}

// For text that a worker may have chosen, and with which a line begins.
std::string QuotedIfMisleading(const std::string& text, const std::string& job) {
  return ImitatesOwnLine(text + " ", job) ? fmt::format("\"{}\"", text) : text;
}

}  // namespace

std::string Summary(const files::Outcome& outcome, const files::RunFolder& folder,
                    output::Style style) {
  const nlohmann::json report = files::ReportJson(outcome);
  const nlohmann::json& accuracy = report["accuracy"];
  const bool terminal = style == output::Style::kTerminal;
  std::string text;
  const auto add = [&text](const std::string& line) { text += Printable(line) + "\n"; };
  const auto worded = [terminal](const std::string& message) {
    return terminal ? output::WithoutPods(message) : message;
  };
  add(fmt::format(
      "{} {}: {}{}", outcome.job, files::ToString(outcome.result),
      accuracy.is_number() ? fmt::format("accuracy {:.2f}%, ", accuracy.get<double>() * 100) : "",
      terminal ? TerminalFigures(outcome) : PlainFigures(outcome)));
  if (!accuracy.is_number() && report["loss"].is_number()) {
    add(fmt::format("loss {:.6g}", report["loss"].get<double>()));
  }
  for (const auto& [name, value] : report["metrics"].items()) {
    if (!value.is_number()) continue;
    add(fmt::format("{} {:.6g}", QuotedIfMisleading(name, outcome.job), value.get<double>()));
  }
  if (!outcome.message.empty()) add(QuotedIfMisleading(worded(outcome.message), outcome.job));
  if (outcome.reason == "InvalidDataset") {
    add("--dataset-path DIR names the folder with the data set");
  }
  if (!outcome.warning.empty()) add("warning: " + worded(outcome.warning));
  for (const api::UnhealthyWorker& worker : outcome.unhealthy_workers) {
    add("warning: worker " + training_job::DescribeHealth(worker));
  }
  if (outcome.stats.bytes_sent > 0) add(Traffic(outcome.stats.bytes_sent));
  if (!outcome.stats.final_checkpoint.empty()) add("checkpoint " + outcome.stats.final_checkpoint);
  for (const files::EventRecord& event : outcome.events) {
    if (!event.at) add("never fired: " + event.what);
  }
  add("logs in " + folder.logs());
  const bool can_resume =
      outcome.reason != "InvalidCheckpoint" && folder.HasCheckpoint().value_or(true);
  if (outcome.result != files::JobResult::kSucceeded && can_resume) {
    add((terminal ? "grapevine resume " + files::ArgumentFor(folder, outcome.name)
                  : "--resume " + outcome.uid) +
        " continues from its checkpoint");
  }
  return text;
}

}  // namespace grapevine::console
