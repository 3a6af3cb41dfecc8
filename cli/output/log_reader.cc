#include "cli/output/log_reader.h"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <string_view>
#include <utility>

#include "cli/output/log_file.h"
#include "fmt/format.h"

namespace grapevine::output {
namespace {

constexpr uintmax_t kMostRead = 256 << 10;
constexpr uintmax_t kMostBehind = 4 << 20;
// How a line of base/log.h begins; 0 stands for any digit.
constexpr std::string_view kTime = "0000-00-00T00:00:00.000Z ";

// Positions count all output of the worker, also what LogFile has removed from the file.
struct OpenLog {
  explicit OpenLog(const std::string& path) {
    std::error_code ignored;
    if (!std::filesystem::is_regular_file(path, ignored)) return;
    file.open(path, std::ios::binary);
    header = ReadLogHeader(file);
    const std::streamoff size = file.seekg(0, std::ios::end).tellg();
    if (size > 0) end = header.removed + static_cast<uintmax_t>(size) - header.size;
  }

  std::string Read(uintmax_t position, uintmax_t bytes) {
    std::string text(std::min(bytes, end - position), '\0');
    file.seekg(static_cast<std::streamoff>(position - header.removed + header.size));
    file.read(text.data(), std::ssize(text));
    text.resize(static_cast<size_t>(file.gcount()));
    return text;
  }

  std::ifstream file;
  LogHeader header;
  uintmax_t end = 0;
};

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
         line.contains(" job=");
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

LogReader::LogReader(std::string path, uintmax_t back)
    : path_(std::move(path)), offset_(std::max(OpenLog(path_).end, back) - back) {}

std::string LogReader::ReadEarlier() const {
  OpenLog log(path_);
  const uintmax_t first = log.header.removed;
  const std::string note =
      first == 0 ? "" : fmt::format("grapevine: {} says where the earlier output is\n", path_);
  return note + (first < offset_ ? log.Read(first, offset_ - first) : "");
}

std::string LogReader::Read() { return ReadAtMost(kMostRead); }

std::string LogReader::ReadToEnd() {
  const std::string text = ReadAtMost(kMostBehind);
  return text + std::exchange(held_, "");
}

std::string LogReader::ReadAtMost(uintmax_t bytes) {
  OpenLog log(path_);
  if (log.end < offset_) offset_ = 0;  // the file was emptied
  if (log.end == offset_) return std::exchange(held_, "");
  std::string note;
  const uintmax_t next =
      std::max(log.header.removed, log.end - offset_ > kMostBehind ? log.end - kMostRead : offset_);
  if (next > offset_) {
    note =
        fmt::format("{}\ngrapevine: skipped {} bytes of output, which {} {}\n",
                    std::exchange(held_, ""), next - offset_,
                    offset_ < log.header.removed ? "exceeded the size limit of" : "are in", path_);
    offset_ = next;
  }
  const std::string text = log.Read(offset_, bytes);
  offset_ += text.size();
  held_ += text;
  return note + TakeScriptText(held_);
}

}  // namespace grapevine::output
