#include "cli/commands/run_text.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <cmath>
#include <ctime>
#include <filesystem>

#include "absl/strings/str_join.h"
#include "api/object_fields.h"
#include "api/object_meta.h"
#include "base/json_dump.h"
#include "base/printable.h"
#include "base/text.h"
#include "fmt/chrono.h"
#include "fmt/format.h"

namespace grapevine::commands {
namespace {

using files::RunRecord;
using files::StoredRun;

constexpr size_t kLongestCell = 100;  // bytes

std::string LocalTime(const std::string& time) {
  const auto parsed = api::ParseWallTime(time);
  if (!parsed) return "";
  return fmt::format("{:%F %R}", fmt::localtime(std::chrono::system_clock::to_time_t(*parsed)));
}

bool HasRecord(const StoredRun& run) { return !run.record.updated.empty(); }

std::string Progress(const StoredRun& run) {
  return HasRecord(run) ? fmt::format("{:.0f}%", std::floor(100 * run.record.progress)) : "";
}

std::string Figure(const std::string& name, double value) {
  return name == "accuracy" ? fmt::format("accuracy {:.2f}%", 100 * value)
                            : fmt::format("{} {:.6g}", name, value);
}

// The accuracy and the loss first.
std::vector<std::string> Figures(const RunRecord& record) {
  std::vector<std::string> figures;
  for (const bool known : {true, false}) {
    for (const auto& [name, value] : record.result) {
      if (known == (name == "accuracy" || name == "loss")) figures.push_back(Figure(name, value));
    }
  }
  if (record.training_loss.is_number()) {
    figures.push_back(Figure("training loss", record.training_loss.get<double>()));
  }
  return figures;
}

std::string CommandOf(const RunRecord& record) {
  return record.command.empty() ? record.job_file : files::ShellWords(record.command);
}

std::string Cell(const std::string& text) {
  if (text.empty()) return "-";
  return Printable(Beginning(text, kLongestCell)) + (text.size() > kLongestCell ? "..." : "");
}

// As --set takes them.
void AddSettings(const nlohmann::json& value, const std::string& path,
                 std::vector<std::string>& lines) {
  if (!value.is_object()) return lines.push_back(path + "=" + DumpJson(value));
  for (const auto& [key, child] : value.items()) {
    AddSettings(child, path.empty() ? key : fmt::format("{}.{}", path, key), lines);
  }
}

}  // namespace

std::string RunTable(const std::vector<StoredRun>& runs) {
  using Row = std::array<std::string, 7>;
  std::vector<Row> rows{{"NAME", "ID", "STATE", "PROGRESS", "RESULT", "STARTED", "COMMAND"}};
  for (const StoredRun& run : runs) {
    const RunRecord& record = run.record;
    const std::vector<std::string> figures = Figures(record);
    rows.push_back({Cell(record.name), Cell(run.folder.uid().substr(0, files::kShownId)),
                    Cell(record.state), Cell(Progress(run)),
                    Cell(figures.empty() ? "" : figures.front()), Cell(LocalTime(record.started)),
                    Cell(CommandOf(record))});
  }
  std::array<size_t, std::tuple_size_v<Row> - 1> widths{};
  for (const Row& row : rows) {
    for (size_t i = 0; i < widths.size(); ++i) widths[i] = std::max(widths[i], row[i].size());
  }
  std::string text;
  for (const Row& row : rows) {
    for (size_t i = 0; i < widths.size(); ++i) text += fmt::format("{:{}}  ", row[i], widths[i]);
    text += row.back() + "\n";
  }
  return text;
}

std::string RunDetails(const StoredRun& run) {
  const RunRecord& record = run.record;
  std::string text;
  const auto add = [&text](std::string_view label, const std::vector<std::string>& lines) {
    for (const std::string& line : lines) {
      if (line.empty()) continue;
      text += fmt::format("{:16}{}\n", std::exchange(label, ""), Printable(line));
    }
  };
  add("name", {record.name});
  add("id", {run.folder.uid()});
  add("state", {record.state, record.message, std::string(run.problem.message())});
  add("progress", {Progress(run)});
  add("result", Figures(record));
  add("warnings", record.warnings);
  add("command", {files::ShellWords(record.command)});
  add("job file", {record.job_file});
  add("started from", {api::Text(record.options, "from")});
  std::vector<std::string> settings;
  const nlohmann::json& spec = api::Child(record.settings, "spec");
  if (spec.is_object()) AddSettings(spec, "", settings);
  add("settings", settings);
  add("folder", {record.folder});
  add("commit", {record.commit});
  add("host", {record.host});
  if (HasRecord(run)) add("workers", {std::to_string(record.workers)});
  std::vector<std::string> starts;
  starts.reserve(record.earlier_starts.size());
  for (const files::EarlierStart& start : record.earlier_starts) {
    starts.push_back(LocalTime(start.started));
  }
  add("earlier starts", {absl::StrJoin(starts, ", ")});
  add(HasRecord(run) ? "started" : "changed", {LocalTime(record.started)});
  if (record.state != files::kRunningState) add("ended", {LocalTime(record.updated)});
  add("checkpoints", run.checkpoints);
  add("logs", {run.folder.logs()});
  return text;
}

nlohmann::json RunJson(const StoredRun& run) {
  nlohmann::json object = files::ToJson(run.record);
  object["uid"] = run.folder.uid();
  object["path"] = run.folder.path();
  object["checkpoints"] = run.checkpoints;
  object["problem"] = std::string(run.problem.message());
  return object;
}

}  // namespace grapevine::commands
