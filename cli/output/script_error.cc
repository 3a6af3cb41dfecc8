#include "cli/output/script_error.h"

#include <algorithm>
#include <optional>

#include "cli/output/line_buffer.h"
#include "cli/output/log_reader.h"

namespace grapevine::output {
namespace {

constexpr size_t kLastLines = 20;      // of an error without a traceback
constexpr size_t kMostDistance = 100;  // from a traceback's last frame to what it has caused

bool IsFrame(std::string_view key) { return key.contains("  File \""); }

// The first line of the last traceback before `end`, if that is near enough.
std::optional<size_t> TracebackBefore(const std::vector<std::string>& keys, size_t end) {
  bool near = false;
  for (size_t i = end; i-- > 0 && (near || end - i <= kMostDistance);) {
    if (StartsTraceback(keys[i])) return i;
    near = near || IsFrame(keys[i]);
  }
  return std::nullopt;
}

// As torchrun and `accelerate launch` do, without the reason.
bool SaysThatChildFailed(std::string_view key) {
  return key.contains("ChildFailedError") || key.starts_with("subprocess.CalledProcessError");
}

bool HasCause(const std::vector<std::string>& keys, size_t traceback) {
  return traceback >= 2 && keys[traceback - 2].contains("he above exception");
}

}  // namespace

ScriptError FindError(const std::vector<std::string>& lines) {
  std::vector<std::string> keys;
  keys.reserve(lines.size());
  for (const std::string& line : lines) keys.push_back(ErrorKey(line));
  ScriptError error{.first_line = keys.size() - std::min(keys.size(), kLastLines)};
  size_t end = keys.size();  // of the script's own lines
  std::optional<size_t> traceback = TracebackBefore(keys, end);
  const bool launcher =
      traceback && std::any_of(keys.begin() + *traceback, keys.end(), SaysThatChildFailed);
  if (launcher) end = *traceback;
  while (traceback) {
    error.first_line = *traceback;
    if (!launcher && !HasCause(keys, *traceback)) break;
    traceback = TracebackBefore(keys, *traceback);
  }
  if (end == error.first_line) end = keys.size();  // no child has a traceback
  bool after_frame = false;
  std::string last;
  for (size_t i = error.first_line; i < end; ++i) {
    if (keys[i].empty()) continue;
    last = keys[i];
    if (IsFrame(last)) {
      after_frame = true;
    } else if (after_frame && last.front() != ' ') {
      error.key = last;
      after_frame = false;
    }
  }
  if (error.key.empty()) error.key = last;
  return error;
}

std::string ErrorInLog(const std::string& path) {
  constexpr uintmax_t kMostBytes = 32 << 10;
  LineBuffer buffer;
  std::vector<std::string> lines = buffer.Add(LogReader(path, kMostBytes).ReadToEnd());
  lines.append_range(buffer.Flush());
  std::string error;
  for (size_t i = FindError(lines).first_line; i < lines.size(); ++i) {
    error += WithoutEscapes(lines[i]) + "\n";
  }
  return error;
}

bool StartsTraceback(std::string_view line) {
  return line.contains("Traceback (most recent call last):");
}

bool ReportsInterruptedRank(std::string_view text) {
  constexpr std::string_view kReport = "failed (exitcode: ";
  const size_t report = text.rfind(kReport);
  if (report == text.npos) return false;
  text.remove_prefix(report + kReport.size());
  // torchrun sends SIGTERM to the other ranks, and may take one of them for the first.
  return text.starts_with("130)") || text.starts_with("143)") || text.starts_with("-15)");
}

bool WasInterrupted(int64_t status, std::string_view output) {
  // The last two are from launchers such as `accelerate launch`.
  return status == 130 || status == 143 || ReportsInterruptedRank(output) ||
         output.ends_with("non-zero exit status 130.\n") ||
         output.ends_with("non-zero exit status 143.\n");
}

std::string ErrorKey(std::string_view line) {
  std::string key = WithoutEscapes(line);
  std::erase_if(key, [](char c) { return c >= '0' && c <= '9'; });
  if (constexpr std::string_view kRank = "[rank]: "; key.starts_with(kRank)) {
    key.erase(0, kRank.size());
  }
  return key;
}

}  // namespace grapevine::output
