#include "cli/output/log_reader.h"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <string_view>
#include <utility>

#include "fmt/format.h"

namespace grapevine::output {
namespace {

constexpr uintmax_t kMostRead = 256 << 10;
constexpr uintmax_t kMostBehind = 4 << 20;
// How a line of base/log.h begins; 0 stands for any digit.
constexpr std::string_view kTime = "0000-00-00T00:00:00.000Z ";

uintmax_t SizeOf(const std::string& path) {
  std::error_code error;
  const uintmax_t size = std::filesystem::file_size(path, error);
  return error ? 0 : size;
}

// Also true if `text` ends before the time does.
bool StartsWithTime(std::string_view text) {
  for (size_t i = 0; i < std::min(text.size(), kTime.size()); ++i) {
    if (kTime[i] == '0' ? text[i] < '0' || text[i] > '9' : text[i] != kTime[i]) return false;
  }
  return true;
}

// REQUIRES: `line` starts with a whole time.
bool IsOfSidecar(std::string_view line) {
  const std::string_view level = line.substr(kTime.size(), 6);
  return (level == "info  " || level == "warn  " || level == "error " || level == "debug ") &&
         line.find(" job=") != std::string_view::npos;
}

// The sidecar may write in the middle of one of the script's lines, such as a progress bar. Removes
// from `text` what it has looked at, which is all but a possible beginning of a sidecar's line.
std::string TakeScriptText(std::string& text) {
  std::string result;
  std::string_view rest = text;
  while (!rest.empty()) {
    if (StartsWithTime(rest)) {
      const size_t end = rest.find_first_of("\r\n");
      if (end == std::string_view::npos) break;
      if (IsOfSidecar(rest.substr(0, end))) {
        rest.remove_prefix(end + 1);
        continue;
      }
    }
    result += rest.front();
    rest.remove_prefix(1);
  }
  text.erase(0, text.size() - rest.size());
  return result;
}

}  // namespace

LogReader::LogReader(std::string path) : path_(std::move(path)), offset_(SizeOf(path_)) {}

std::string LogReader::Read() { return ReadAtMost(kMostRead); }

std::string LogReader::ReadToEnd() {
  const std::string text = ReadAtMost(kMostBehind);
  return text + std::exchange(held_, "");
}

std::string LogReader::ReadAtMost(uintmax_t bytes) {
  const uintmax_t size = SizeOf(path_);
  if (size < offset_) offset_ = 0;  // the script has opened /dev/stdout anew, which empties it
  if (size == offset_) return std::exchange(held_, "");
  std::string note;
  if (size - offset_ > kMostBehind) {
    note = fmt::format("{}\ngrapevine: skipped {} bytes of output, which are in {}\n",
                       std::exchange(held_, ""), size - kMostRead - offset_, path_);
    offset_ = size - kMostRead;
  }
  std::ifstream file(path_, std::ios::binary);
  file.seekg(static_cast<std::streamoff>(offset_));
  std::string text(std::min(bytes, size - offset_), '\0');
  file.read(text.data(), std::ssize(text));
  text.resize(static_cast<size_t>(file.gcount()));
  offset_ += text.size();
  held_ += text;
  return note + TakeScriptText(held_);
}

}  // namespace grapevine::output
