#include "worker/builtin/dataset/file_set.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <filesystem>
#include <map>
#include <memory>
#include <system_error>
#include <tuple>
#include <utility>

#include "absl/status/status.h"

namespace grapevine::dataset {
namespace {

namespace fs = std::filesystem;

constexpr int kMostDown = 3;
constexpr size_t kMostFolders = 1'000;  // in case somebody names the root of a file system

// Removes the number that a browser adds to a second download: "a (1).gz" becomes "a.gz".
std::string WithoutCopyNumber(std::string name) {
  const size_t open = name.find('(');
  const size_t close = name.find(')', open);
  if (close == name.npos || close == open + 1) return name;
  const bool number = std::all_of(name.begin() + static_cast<ptrdiff_t>(open) + 1,
                                  name.begin() + static_cast<ptrdiff_t>(close),
                                  [](unsigned char c) { return std::isdigit(c); });
  if (!number) return name;
  const size_t begin = open > 0 && name[open - 1] == ' ' ? open - 1 : open;
  return name.erase(begin, close + 1 - begin);
}

// Turns all spellings of a file name into the same string.
std::string Spelling(std::string_view name) {
  std::string plain = WithoutCopyNumber(std::string(name));
  if (plain.ends_with(".gz")) plain.resize(plain.size() - 3);
  std::ranges::replace(plain, '.', '-');
  return plain;
}

// The wanted files that one folder has.
struct Candidates {
  std::vector<std::string> files;  // empty strings for missing ones
  size_t count = 0;
};

// Whether the name of `file` is closer to `wanted` than that of `other`, or `other` is empty.
bool IsBetter(const std::string& file, const std::string& other, std::string_view wanted) {
  if (other.empty()) return true;
  const auto rank = [&](const std::string& path) {
    const std::string name = fs::path(path).filename();
    const int spelt = name == wanted ? 0 : name == std::string(wanted) + ".gz" ? 1 : 2;
    return std::tuple(spelt, path.size(), path);
  };
  return rank(file) < rank(other);
}

size_t DepthOf(const fs::path& folder) { return std::distance(folder.begin(), folder.end()); }

// What to do about a missing file.
std::string Advice(std::span<const std::string> files) {
  constexpr size_t kMost = 5;
  const auto archive = std::ranges::find_if(files, IsArchive);
  if (archive != files.end()) return fmt::format("unpack {} first", *archive);
  if (files.empty()) return "the directory is empty";
  const auto shown = files.first(std::min(files.size(), kMost));
  return fmt::format("the directory contains {}{}", fmt::join(shown, ", "),
                     shown.size() < files.size() ? " and others" : "");
}

absl::Status Missing(const fs::path& path, std::span<const std::string> files) {
  return absl::NotFoundError(
      fmt::format("{}: no such file, with or without .gz; {}", path.string(), Advice(files)));
}

}  // namespace

absl::StatusOr<std::vector<std::string>> ChooseFiles(const std::string& folder,
                                                     std::span<const std::string> files,
                                                     std::span<const std::string_view> wanted) {
  std::map<std::pair<size_t, std::string>, Candidates> folders;  // the nearest first
  for (const std::string& file : files) {
    const fs::path path = file;
    const std::string spelling = Spelling(path.filename().string());
    fs::path home = path.parent_path();
    if (Spelling(home.filename().string()) == spelling) home = home.parent_path();
    for (size_t i = 0; i < wanted.size(); ++i) {
      if (spelling != Spelling(wanted[i])) continue;
      Candidates& found = folders[{DepthOf(home), home.string()}];
      found.files.resize(wanted.size());
      if (found.files[i].empty()) ++found.count;
      if (IsBetter(file, found.files[i], wanted[i])) found.files[i] = file;
    }
  }
  const fs::path root = folder;
  if (folders.empty()) return Missing(root / wanted[0], files);
  const auto best = std::ranges::max_element(
      folders, {}, [](const auto& each) { return each.second.count; });  // the nearest of the best
  const auto& [place, found] = *best;
  if (found.count < wanted.size()) {
    const auto missing = std::ranges::find(found.files, "");
    return Missing(root / place.second / wanted[missing - found.files.begin()], files);
  }
  for (auto other = std::next(best); other != folders.end(); ++other) {
    if (other->first.first != place.first || other->second.count < wanted.size()) continue;
    return absl::InvalidArgumentError(
        fmt::format("{}: both {} and {} contain {}; set the path to one of them", folder,
                    place.second, other->first.second, wanted[0]));
  }
  std::vector<std::string> paths;
  paths.reserve(found.files.size());
  for (const std::string& file : found.files) paths.push_back(root / file);
  return paths;
}

absl::StatusOr<std::vector<std::string>> FindFiles(const std::string& folder,
                                                   std::span<const std::string_view> wanted) {
  std::vector<std::string> files;
  std::vector<fs::path> folders = {""};  // to read, relative to `folder`
  for (size_t next = 0; next < folders.size(); ++next) {
    const fs::path inner = folders[next];
    std::error_code error;
    for (fs::directory_iterator at(folder / inner, error), end; !error && at != end;
         at.increment(error)) {
      const std::string name = at->path().filename();
      std::error_code ignored;
      if (name.starts_with('.')) continue;
      if (!at->is_directory(ignored)) {
        files.push_back(inner / name);
      } else if (DepthOf(inner) < kMostDown && folders.size() < kMostFolders) {
        folders.push_back(inner / name);
      }
    }
    if (error && next == 0) {
      return absl::NotFoundError(fmt::format("{}: {}", folder, error.message()));
    }
  }
  std::ranges::sort(files);
  return ChooseFiles(folder, files, wanted);
}

bool IsArchive(std::string_view file) {
  constexpr std::array<std::string_view, 8> kKinds = {".zip", ".tar", ".tar.gz",  ".tgz",
                                                      ".rar", ".7z",  ".tar.bz2", ".tar.xz"};
  return std::ranges::any_of(kKinds, [&](std::string_view kind) { return file.ends_with(kind); });
}

absl::StatusOr<std::shared_ptr<const Bytes>> OpenUnpacked(const std::string& path,
                                                          size_t max_bytes) {
  constexpr std::array<uint8_t, 2> kGzip = {0x1f, 0x8b};
  auto file = OpenFile(path);
  std::array<uint8_t, 2> begin{};
  if (!file.ok() || (*file)->size() < begin.size()) return file;
  if (auto status = (*file)->Read(0, begin); !status.ok()) return status;
  if (begin != kGzip) return file;
  auto bytes = ReadFile(path, max_bytes);
  if (!bytes.ok()) return bytes.status();
  return InMemory(*std::move(bytes));
}

}  // namespace grapevine::dataset
