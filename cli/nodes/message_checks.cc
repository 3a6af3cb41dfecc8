#include "cli/nodes/message_checks.h"

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <limits>
#include <string_view>

#include "absl/strings/ascii.h"
#include "api/object_fields.h"
#include "api/validation.h"
#include "base/printable.h"
#include "base/text.h"
#include "cli/local/pod_process.h"
#include "fmt/format.h"

namespace grapevine::nodes {
namespace {

using nlohmann::json;

constexpr int kMaxJsonDepth = 100;
constexpr size_t kMaxStatusBytes = 128 << 10;
constexpr size_t kMaxWordBytes = 200;  // a pod's name with ".log" must be a valid file name
constexpr size_t kMaxQuotedBytes = 200;

bool IsDeeperThan(const json& value, int depth) {
  if (!value.is_structured()) return false;
  if (depth == 0) return true;
  return std::any_of(value.begin(), value.end(),
                     [depth](const json& inner) { return IsDeeperThan(inner, depth - 1); });
}

// Null if it is invalid or nested too deeply: unlike parsing, copying JSON is recursive.
json ParseShallowJson(const std::string& text) {
  json value = json::parse(text, nullptr, /*allow_exceptions=*/false);
  if (value.is_discarded() || IsDeeperThan(value, kMaxJsonDepth)) return nullptr;
  return value;
}

// True for a short text of letters, digits and `signs`.
bool IsWord(std::string_view text, std::string_view signs = "-") {
  return !text.empty() && text.size() <= kMaxWordBytes && std::ranges::all_of(text, [&](char c) {
    return absl::ascii_isalnum(c) || signs.contains(c);
  });
}

bool StaysInFolder(const std::filesystem::path& path) {
  return path.is_relative() && std::find(path.begin(), path.end(), "..") == path.end();
}

absl::Status InvalidField(std::string_view field, std::string_view allowed, std::string_view got) {
  return absl::InvalidArgumentError(
      fmt::format("the head sent an invalid answer: {} must be {}, got '{}'", field, allowed,
                  Printable(Beginning(got, kMaxQuotedBytes))));
}

absl::Status CheckPaths(const machine::v1::Description& description, const api::TrainingJob& job) {
  const std::string& uid = job.metadata.uid;
  if (!IsWord(uid)) return InvalidField("metadata.uid", "letters, digits and '-'", uid);
  const std::filesystem::path folder = description.folder();
  if (!folder.empty() && !folder.is_absolute()) {
    return InvalidField("folder", "an absolute path", description.folder());
  }
  const std::filesystem::path mark = description.mark();
  const auto run_folder = std::filesystem::path(job.spec.checkpoint.path) / uid;
  if (!mark.empty() &&
      (mark.parent_path() != run_folder || !mark.filename().string().starts_with(".mark-"))) {
    return InvalidField("mark", "a file in the job's folder", description.mark());
  }
  for (const auto& [file, fingerprint] : description.script()) {
    if (!file.ends_with(".py")) return InvalidField("script", "a list of .py files", file);
  }
  for (const auto& [file, fingerprint] : description.dataset()) {
    if (!StaysInFolder(file)) return InvalidField("dataset", "a list of files in its folder", file);
  }
  return absl::OkStatus();
}

}  // namespace

std::optional<json> ReadPodStatus(const std::string& reported, const json& pod, api::WallTime now) {
  if (reported.size() > kMaxStatusBytes) return std::nullopt;
  const json status = ParseShallowJson(reported);
  const std::string phase = api::Text(status, "phase");
  if (phase == "Running") return local::RunningStatus(pod, now);
  const json& containers = api::Child(status, "containerStatuses");
  if (!containers.is_array() || containers.empty()) return std::nullopt;
  const json& ended = api::Child(api::Child(containers.front(), "state"), "terminated");
  const json& code = api::Child(ended, "exitCode");
  if (!code.is_number_integer() || code.get<double>() < std::numeric_limits<int>::min() ||
      code.get<double>() > std::numeric_limits<int>::max() ||
      phase != (code == 0 ? "Succeeded" : "Failed")) {
    return std::nullopt;
  }
  const std::string message = api::Text(ended, "message");
  if (code != 0 && api::Text(ended, "reason") == "StartError") {
    return local::NotStartedStatus(pod, absl::UnknownError(message), now);
  }
  return local::ExitedStatus(pod, {.code = code.get<int>()}, message, now);
}

absl::StatusOr<api::TrainingJob> ReadDescribedJob(const machine::v1::Description& description) {
  auto job = api::TrainingJobFromJson(ParseShallowJson(description.job_json()));
  if (!job.ok()) return job;
  if (description.probe_port() > std::numeric_limits<uint16_t>::max()) {
    return InvalidField("probe_port", "a port", std::to_string(description.probe_port()));
  }
  if (absl::Status status = CheckPaths(description, *job); !status.ok()) return status;
  return job;
}

absl::Status CheckWelcome(const machine::v1::Welcome& welcome) {
  if (!IsWord(welcome.name())) {
    return InvalidField("name", "letters, digits and '-'", welcome.name());
  }
  if (!IsWord(welcome.host(), ".:%-_")) return InvalidField("host", "an address", welcome.host());
  return absl::OkStatus();
}

std::optional<json> ReadOrderedPod(const machine::v1::Orders::Pod& order) {
  json pod = ParseShallowJson(order.json());
  const json& metadata = api::Child(pod, "metadata");
  // The name becomes that of the pod's log file.
  if (!IsWord(api::Text(metadata, "name")) || api::Text(metadata, "uid") != order.uid()) {
    return std::nullopt;
  }
  return std::make_optional(std::move(pod));
}

}  // namespace grapevine::nodes
