#pragma once

#include <deque>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "base/inbox.h"
#include "cli/output/line_buffer.h"
#include "cli/output/log_reader.h"

namespace grapevine::output {

// The option --output.
enum class OutputMode { kChief, kAll, kNone };
inline OutputMode OutputModeNamed(std::string_view name) {
  return name == "all" ? OutputMode::kAll : name == "none" ? OutputMode::kNone : OutputMode::kChief;
}

// Follows the logs of this node's scripts, and chooses the lines to show.
//
// kAll shows every line, after the name of its worker. kChief shows the lines of the chief, or of
// one worker while there is no chief, and the error of any worker that fails. Workers mostly print
// the same, so it shows each error once, and a new chief's earlier lines only if they are new.
//
// Thread-compatible, except that any thread may call OnStart and OnExit.
class ScriptOutput {
 public:
  // REQUIRES: `mode` is not kNone.
  explicit ScriptOutput(OutputMode mode) : mode_(mode) {}

  // Call it before the process starts.
  void OnStart(const std::string& pod, const std::string& log);
  // `has_error`: the process has failed, and the end of its output says why.
  void OnExit(const std::string& pod, bool has_error);

  // Call this several times a second. Returns the new lines. `chief`: a pod, or empty.
  std::vector<std::string> Poll(const std::string& chief, Time now);
  // The last Poll, which also returns the unfinished lines.
  std::vector<std::string> Finish(const std::string& chief, Time now);
  // The lines that may still change, such as progress bars.
  std::vector<std::string> Unfinished() const;

 private:
  struct Change {
    std::string pod;
    std::optional<LogReader> log;  // empty: the process has exited
    bool has_error = false;
  };
  struct Line {
    std::string text;
    Time read;
    bool shown = false;
  };
  struct Worker {
    std::string pod;
    LogReader log;
    LineBuffer buffer;
    std::deque<Line> lines;  // the last ones
    size_t next = 0;         // of `lines`, the first that ShowLines has not looked at
    std::optional<Time> ended;
    bool has_error = false;    // that ShowError has not looked at
    bool interrupted = false;  // the rest of its output is torchrun's report on that
  };

  std::vector<std::string> Advance(const std::string& chief, Time now, bool last);
  void ApplyChanges(Time now);
  static void Read(Worker& worker, Time now, bool to_end);
  void Follow(const std::string& chief, Time now);
  void ShowLines(Worker& worker, Time now);
  void ShowError(Worker& worker);
  bool HasShown(const std::string& key, const Worker& except) const;
  void Show(const Worker& worker, Line& line);
  std::string Prefixed(const Worker& worker, const std::string& text) const;
  bool IsFollowed(const Worker& worker) const;
  Worker* Find(const std::string& pod);

  const OutputMode mode_;
  Inbox<Change> changes_;
  std::list<Worker> workers_;  // in the order of their starts
  Worker* followed_ = nullptr;
  std::string chief_;                            // the last one
  Time chief_since_{};                           // when it became known
  std::map<std::string, std::string> shown_by_;  // a pod for each recent line
  std::set<std::string> errors_;                 // the keys of those that were shown
  std::vector<std::string> result_;              // of the current call
};

// Null if there is no output to show.
std::unique_ptr<ScriptOutput> MakeScriptOutput(bool scripted, OutputMode mode);

}  // namespace grapevine::output
