#include "cli/files/run_record.h"

#include <algorithm>
#include <cmath>
#include <filesystem>
#include <utility>

#include "api/field_reader.h"
#include "api/object_fields.h"
#include "base/printable.h"
#include "base/text.h"
#include "base/text_file.h"
#include "base/volume_read.h"
#include "fmt/format.h"
#include "operator/coordinator/last_evaluation.h"

namespace grapevine::files {

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(EarlierStart, started, commit, command, settings)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(RunRecord, name, command, job_file, folder, commit, settings,
                                   options, host, started, updated, state, message, workers,
                                   min_workers, max_workers, progress, training_loss, result,
                                   warnings, earlier_starts)

namespace {

constexpr int kRecordVersion = 1;
constexpr int kMaxRecordDepth = 100;  // copying a JSON value is recursive
constexpr size_t kMostWarnings = 32;
constexpr size_t kLongestWarning = 2000;
constexpr size_t kMostEarlierStarts = 100;

}  // namespace

absl::Status CheckRunName(const std::string& name) {
  const auto refuse = [&name](std::string_view rule) {
    return absl::InvalidArgumentError(fmt::format("--name must {}, got \"{}\"", rule,
                                                  Printable(Beginning(name, kMaxRunNameBytes))));
  };
  if (name.empty() || name.size() > kMaxRunNameBytes) {
    return refuse(fmt::format("have 1 to {} bytes", kMaxRunNameBytes));
  }
  if (Printable(name) != name) return refuse("be UTF-8 without control characters");
  if (name.contains('/')) return refuse("not contain a slash");
  if (name.starts_with('.') || name.starts_with('-')) return refuse("not begin with . or -");
  if (name.starts_with(' ') || name.ends_with(' ')) return refuse("not begin or end with a space");
  return absl::OkStatus();
}

RunRecord Restarted(RunRecord earlier, RunRecord start) {
  if (start.name.empty()) start.name = earlier.name;
  start.progress = earlier.progress;
  start.training_loss = earlier.training_loss;
  start.result = std::move(earlier.result);
  std::vector<EarlierStart>& starts = start.earlier_starts = std::move(earlier.earlier_starts);
  starts.push_back({earlier.started, earlier.commit, earlier.command,
                    earlier.settings == start.settings ? nlohmann::json() : earlier.settings});
  if (starts.size() > kMostEarlierStarts) starts.erase(starts.begin() + 1);  // the first one stays
  return start;
}

void TakeBackChanges(const RunRecord& earlier, RunRecord& record) {
  record.command = earlier.command;
  record.job_file = earlier.job_file;
  record.folder = earlier.folder;
  record.settings = earlier.settings;
  record.options = earlier.options;
  if (earlier.state != ToString(JobResult::kSucceeded)) return;
  record.warnings = earlier.warnings;
  NoteWarning("a later start has failed: " + record.message, record);
  record.state = earlier.state;
  record.message = earlier.message;
}

void NoteProgress(const Outcome& outcome, RunRecord& record) {
  const coordinator::JobStats& stats = outcome.stats;
  // A result stands for the weights at its time, so training on ends it.
  if (stats.samples > stats.samples_before) record.result.clear();
  if (stats.fraction > 0) record.progress = stats.fraction;
  if (std::isfinite(stats.loss)) record.training_loss = stats.loss;
  const coordinator::Evaluation* last = LastEvaluation(stats);
  if (last == nullptr) return;
  record.result = last->metrics;
  record.result["accuracy"] = last->accuracy;
  record.result["loss"] = last->loss;
  std::erase_if(record.result, [](const auto& each) { return !std::isfinite(each.second); });
}

void NoteWarning(const std::string& warning, RunRecord& record) {
  std::vector<std::string>& warnings = record.warnings;
  const std::string_view text = Beginning(warning, kLongestWarning);
  if (text.empty() || std::ranges::contains(warnings, text)) return;
  warnings.emplace_back(text);
  if (warnings.size() > kMostWarnings) warnings.erase(warnings.begin());
}

nlohmann::json ToJson(const RunRecord& record) {
  nlohmann::json object = record;
  object["version"] = kRecordVersion;
  return object;
}

absl::StatusOr<RunRecord> ParseRunRecord(std::string_view text) {
  using nlohmann::json;
  const absl::StatusOr<std::string> decoded = DecodeTextFile(text);
  bool too_deep = false;
  const auto limit = [&too_deep](int depth, json::parse_event_t, json&) {
    too_deep |= depth > kMaxRecordDepth;
    return !too_deep;
  };
  const json object = json::parse(decoded.value_or(""), limit, /*allow_exceptions=*/false);
  if (too_deep || !object.is_object()) return absl::DataLossError("it is not a JSON object");
  const json& version = api::Child(object, "version");
  if (version.is_number_integer() && version > kRecordVersion) {
    return absl::FailedPreconditionError(
        fmt::format("its version {} requires a newer release", api::Found(version)));
  }
  try {
    return object.get<RunRecord>();
  } catch (const json::exception& error) {
    const std::string_view why = error.what();
    return absl::DataLossError(std::string(why.substr(why.find("] ") + 2)));  // after its number
  }
}

absl::StatusOr<RunRecord> ReadRunRecord(const RunFolder& folder) {
  const std::string file = folder.record_file();
  std::error_code error;
  const uintmax_t size = std::filesystem::file_size(file, error);  // fails for a pipe
  if (error) return VolumeReadError(error.value(), "cannot read " + file);
  if (size > kMaxRecordBytes) {
    return absl::DataLossError(
        fmt::format("{} is damaged: it has more than {} bytes", file, kMaxRecordBytes));
  }
  const absl::StatusOr<std::string> text = ReadWholeFile(file);
  if (!text.ok()) return text.status();
  absl::StatusOr<RunRecord> record = ParseRunRecord(*text);
  if (record.ok()) return record;
  const absl::Status& why = record.status();
  return absl::Status(why.code(),
                      fmt::format("{}{}: {}", file, absl::IsDataLoss(why) ? " is damaged" : "",
                                  std::string(why.message())));
}

}  // namespace grapevine::files
