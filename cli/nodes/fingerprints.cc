#include "cli/nodes/fingerprints.h"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <sstream>

#include "api/object_fields.h"
#include "base/secret.h"
#include "base/volume_read.h"
#include "fmt/format.h"

namespace grapevine::nodes {
namespace {

namespace fs = std::filesystem;

constexpr size_t kHashedBytes = 1 << 20;
constexpr size_t kMostFiles = 32;

// Empty if there is no such file.
std::string FingerprintOf(const fs::path& file) {
  std::error_code error;
  const uintmax_t size = fs::file_size(file, error);
  if (error) return "";
  std::string bytes(std::min<uintmax_t>(size, kHashedBytes), '\0');
  std::ifstream(file, std::ios::binary).read(bytes.data(), std::ssize(bytes));
  return fmt::format("{} bytes, hash {}", size, HashText(bytes, 8));
}

// The first ones by name, without hidden ones.
std::vector<fs::path> EntriesOf(const fs::path& folder) {
  std::vector<fs::path> entries = ListFolder(folder).value_or(std::vector<fs::path>());
  std::erase_if(entries,
                [](const fs::path& each) { return each.filename().string().starts_with('.'); });
  std::ranges::sort(entries);
  entries.resize(std::min(entries.size(), kMostFiles));
  return entries;
}

absl::Status Differs(const fs::path& file, const std::string& here, const std::string& there) {
  return absl::InvalidArgumentError(fmt::format(
      "{} differs from the head's copy: must be {}, got {}", file.string(), there, here));
}

}  // namespace

Fingerprints OfScript(const nlohmann::json& pod_template) {
  const auto first = "/spec/containers/0"_json_pointer;
  if (!pod_template.contains(first)) return {};
  const nlohmann::json& container = pod_template[first];
  Fingerprints found;
  for (const char* part : {"command", "args"}) {
    for (const nlohmann::json& argument : api::Child(container, part)) {
      // By words, since `sh -c` has the script in a single argument.
      std::istringstream words(argument.is_string() ? argument.get<std::string>() : "");
      for (std::string word; words >> word;) {
        const fs::path file = fs::path(api::Text(container, "workingDir")) / word;
        const std::string fingerprint = word.ends_with(".py") ? FingerprintOf(file) : "";
        if (!fingerprint.empty()) found[file] = fingerprint;
      }
    }
  }
  return found;
}

Fingerprints OfDataset(const std::string& folder) {
  std::vector<fs::path> paths = EntriesOf(folder);
  const size_t direct = paths.size();
  Fingerprints found;
  for (size_t i = 0; i < paths.size() && found.size() < kMostFiles; ++i) {
    if (const std::string fingerprint = FingerprintOf(paths[i]); !fingerprint.empty()) {
      found[paths[i].lexically_relative(folder)] = fingerprint;
    } else if (i < direct) {
      for (const fs::path& inner : EntriesOf(paths[i])) paths.push_back(inner);
    }
  }
  return found;
}

absl::Status CheckScript(const Fingerprints& of_head) {
  for (const auto& [file, there] : of_head) {
    const std::string here = FingerprintOf(file);
    if (here.empty()) {
      return absl::InvalidArgumentError(
          fmt::format("{}: no such file; start grapevine join in the folder of the script", file));
    }
    if (here != there) return Differs(file, here, there);
  }
  return absl::OkStatus();
}

absl::Status CheckDataset(const Fingerprints& of_head, const std::string& folder) {
  std::error_code ignored;
  bool found = of_head.empty() && fs::is_directory(folder, ignored);
  for (const auto& [name, there] : of_head) {
    const fs::path file = fs::path(folder) / name;
    const std::string here = FingerprintOf(file);
    if (!here.empty() && here != there) return Differs(file, here, there);
    found = found || !here.empty();
  }
  if (found) return absl::OkStatus();
  return absl::InvalidArgumentError(fmt::format(
      "{} does not contain the job's data set{}{}; pass its folder with --dataset-path", folder,
      of_head.empty() ? "" : ", such as ", of_head.empty() ? "" : of_head.begin()->first));
}

}  // namespace grapevine::nodes
