#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

// Finds the error in the output of a script that has failed.
namespace grapevine::output {

struct ScriptError {
  size_t first_line = 0;  // the error goes from there to the end
  std::string key;        // ErrorKey of the line that names the exception; empty without output
};

// The last Python traceback, with the exceptions that caused it. If that is a launcher's, also the
// tracebacks of its children. Without a traceback near the end, the last lines.
ScriptError FindError(const std::vector<std::string>& lines);

// The last lines of that error, in a worker's log file.
std::string ErrorInLog(const std::string& path);

bool StartsTraceback(std::string_view line);

// Whether `text` has the first line of torchrun's report on a rank that was interrupted, and of no
// later report. That is no error: the rank's job was stopped, or its worker has left.
bool ReportsInterruptedRank(std::string_view text);

// Whether a script was interrupted, by its worker's exit status and the end of its output.
bool WasInterrupted(int64_t status, std::string_view output);

// `line` without what may differ between workers with the same error: the rank and other numbers.
std::string ErrorKey(std::string_view line);

}  // namespace grapevine::output
