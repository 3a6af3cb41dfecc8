#include "cli/output/script_output.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/printable.h"
#include "cli/output/script_error.h"
#include "fmt/format.h"

namespace grapevine::output {
namespace {

constexpr size_t kMostLines = 2000;   // that are kept of each worker, and of those shown
constexpr Duration kChiefDelay = 3s;  // a worker may know this long before that it is the chief
constexpr Duration kExitDelay = 10s;  // from a traceback to the exit of its script
constexpr Duration kKeptAfterExit = 10s;

}  // namespace

void ScriptOutput::OnStart(const std::string& pod, const std::string& log) {
  changes_.Put({.pod = pod, .log = LogReader(log)});
}

void ScriptOutput::OnExit(const std::string& pod, bool has_error) {
  changes_.Put({.pod = pod, .has_error = has_error});
}

std::vector<std::string> ScriptOutput::Poll(const std::string& chief, Time now) {
  return Advance(chief, now, /*last=*/false);
}

std::vector<std::string> ScriptOutput::Finish(const std::string& chief, Time now) {
  return Advance(chief, now, /*last=*/true);
}

std::vector<std::string> ScriptOutput::Unfinished() const {
  std::vector<std::string> lines;
  for (const Worker& worker : workers_) {
    if (!IsFollowed(worker) || worker.next < worker.lines.size()) continue;
    for (const std::string& text : worker.buffer.Unfinished()) {
      if (!errors_.empty() && StartsTraceback(text)) break;
      lines.push_back(Prefixed(worker, text));
    }
  }
  return lines;
}

std::vector<std::string> ScriptOutput::Advance(const std::string& chief, Time now, bool last) {
  ApplyChanges(now);
  for (Worker& worker : workers_) {
    if (!worker.ended) Read(worker, now, last);
  }
  // Before another worker is followed, for the last lines of one that has ended.
  if (followed_ != nullptr) ShowLines(*followed_, now);
  if (mode_ == OutputMode::kChief) {
    for (Worker& worker : workers_) {
      if (std::exchange(worker.has_error, false)) ShowError(worker);
    }
    Follow(chief, now);
  }
  for (Worker& worker : workers_) {
    if (IsFollowed(worker)) ShowLines(worker, now);
    if (last && &worker == followed_ && worker.next < worker.lines.size()) ShowError(worker);
    for (; worker.lines.size() > kMostLines; worker.lines.pop_front()) {
      if (worker.next > 0) --worker.next;
    }
  }
  workers_.remove_if([&](const Worker& worker) {
    return worker.ended && now - *worker.ended > kKeptAfterExit && &worker != followed_;
  });
  return std::exchange(result_, {});
}

void ScriptOutput::ApplyChanges(Time now) {
  for (Change& change : changes_.TakeAll()) {
    if (change.log) {
      workers_.push_back({.pod = change.pod, .log = *std::move(change.log)});
      if (mode_ == OutputMode::kChief && workers_.size() == 1 && chief_.empty()) {
        followed_ = &workers_.back();
      }
    } else if (Worker* worker = Find(change.pod)) {
      Read(*worker, now, /*to_end=*/true);
      worker->ended = now;
      worker->has_error = change.has_error;
    }
  }
}

void ScriptOutput::Read(Worker& worker, Time now, bool to_end) {
  std::vector<std::string> texts =
      worker.buffer.Add(to_end ? worker.log.ReadToEnd() : worker.log.Read());
  if (to_end) std::ranges::move(worker.buffer.Flush(), std::back_inserter(texts));
  for (std::string& text : texts) {
    worker.interrupted |= ReportsInterruptedRank(text);
    if (!worker.interrupted) worker.lines.push_back({std::move(text), now});
  }
}

void ScriptOutput::Follow(const std::string& chief, Time now) {
  Worker* next = followed_;
  if (!chief.empty()) {
    next = Find(chief);
  } else if (followed_ == nullptr || followed_->ended) {
    const auto running = std::ranges::find_if(workers_, [](const Worker& w) { return !w.ended; });
    if (running != workers_.end()) next = &*running;
  }
  if (next != followed_ && followed_ != nullptr && followed_->pod == chief_) {
    Read(*followed_, now, /*to_end=*/true);  // a chief leaves the job before its process exits
    ShowLines(*followed_, now);
  }
  if (next != followed_ && next != nullptr && !chief_.empty()) {
    while (next->next < next->lines.size() && now - next->lines[next->next].read > kChiefDelay) {
      ++next->next;
    }
  }
  followed_ = next;
  if (chief.empty() || chief == chief_) return;
  if (next == nullptr) {
    result_.push_back(fmt::format(
        "grapevine: the chief is {}, whose output is shown on its own node", Printable(chief)));
  } else if (!chief_.empty()) {
    result_.push_back(fmt::format("grapevine: the output is now that of {}, the new chief", chief));
  }
  chief_ = chief;
  chief_since_ = now;
}

void ScriptOutput::ShowLines(Worker& worker, Time now) {
  for (; worker.next < worker.lines.size(); ++worker.next) {
    Line& line = worker.lines[worker.next];
    // It may be an error that was shown already. ShowError decides once the script has exited.
    if (!errors_.empty() && StartsTraceback(line.text) &&
        (worker.has_error || (!worker.ended && now - line.read < kExitDelay))) {
      return;
    }
    const bool is_of_chief = worker.pod == chief_ && line.read > chief_since_;
    const auto earlier = shown_by_.find(line.text);
    if (is_of_chief || earlier == shown_by_.end() || earlier->second == worker.pod) {
      Show(worker, line);
    }
  }
}

void ScriptOutput::ShowError(Worker& worker) {
  std::vector<std::string> texts;
  texts.reserve(worker.lines.size());
  for (const Line& line : worker.lines) texts.push_back(line.text);
  const ScriptError error = FindError(texts);
  const bool continues = &worker == followed_ || worker.next > error.first_line;
  const size_t first = continues ? worker.next : error.first_line;
  worker.next = worker.lines.size();
  if (error.key.empty() || !errors_.insert(error.key).second || HasShown(error.key, worker)) return;
  if (!continues) {
    result_.push_back(fmt::format("grapevine: worker {} has failed; the end of {}:", worker.pod,
                                  worker.log.path()));
  }
  for (size_t i = first; i < worker.lines.size(); ++i) Show(worker, worker.lines[i]);
}

// A script that has printed its traceback may take seconds to exit.
bool ScriptOutput::HasShown(const std::string& key, const Worker& except) const {
  const auto matches = [&](const Line& line) { return line.shown && ErrorKey(line.text) == key; };
  return std::ranges::any_of(workers_, [&](const Worker& worker) {
    return &worker != &except && std::ranges::any_of(worker.lines, matches);
  });
}

void ScriptOutput::Show(const Worker& worker, Line& line) {
  result_.push_back(Prefixed(worker, line.text));
  line.shown = true;
  if (mode_ == OutputMode::kAll) return;
  if (shown_by_.size() >= kMostLines) shown_by_.clear();
  shown_by_[line.text] = worker.pod;
}

std::string ScriptOutput::Prefixed(const Worker& worker, const std::string& text) const {
  return mode_ == OutputMode::kAll ? fmt::format("[{}] {}", worker.pod, text) : text;
}

bool ScriptOutput::IsFollowed(const Worker& worker) const {
  return mode_ == OutputMode::kAll || &worker == followed_;
}

// The last one: a name may be used again.
ScriptOutput::Worker* ScriptOutput::Find(const std::string& pod) {
  Worker* found = nullptr;
  for (Worker& worker : workers_) {
    if (worker.pod == pod) found = &worker;
  }
  return found;
}

std::unique_ptr<ScriptOutput> MakeScriptOutput(bool scripted, OutputMode mode) {
  return scripted && mode != OutputMode::kNone ? std::make_unique<ScriptOutput>(mode) : nullptr;
}

}  // namespace grapevine::output
