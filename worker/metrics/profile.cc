#include "worker/metrics/profile.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <cstdint>
#include <cstring>
#include <utility>

#include "base/json_dump.h"
#include "base/log.h"
#include "fmt/format.h"
#include "nlohmann/json.hpp"

namespace grapevine::worker::metrics {
namespace {

using train::Activity;

constexpr std::string_view kEnd = "\n]\n";

// The same words as in the metric grapevine_worker_exchanges_total.
const char* NameOf(gossip::Exchange::Outcome outcome) {
  using Outcome = gossip::Exchange::Outcome;
  switch (outcome) {
    case Outcome::kNone:
      break;
    case Outcome::kCompleted:
      return "completed";
    case Outcome::kBusy:
      return "busy";
    case Outcome::kRefused:
      return "refused";
    case Outcome::kTimedOut:
      return "timed_out";
    case Outcome::kTorn:
      return "torn";
  }
  return "";
}

const char* NameOf(gossip::Exchange::Way way) {
  using Way = gossip::Exchange::Way;
  return way == Way::kByChunks ? "gRPC" : way == Way::kInPlace ? "memory" : "link";
}

// How far the wall clock is ahead of the monotonic one. Takes the closest of some pairs of
// readings, since this thread may lose its core between the two.
Duration WallAhead() {
  const RealClock clock;
  Duration ahead{}, closest = Duration::max();
  for (int i = 0; i < 5; ++i) {
    const Time before = clock.Now();
    const auto wall = std::chrono::system_clock::now().time_since_epoch();
    const Duration apart = clock.Now() - before;
    if (apart >= closest) continue;
    closest = apart;
    ahead = wall - before.time_since_epoch();
  }
  return ahead;
}

int64_t Microseconds(Duration duration) {
  return std::chrono::floor<std::chrono::microseconds>(duration).count();
}

}  // namespace

absl::StatusOr<std::unique_ptr<Profile>> Profile::Open(const std::string& path,
                                                       const std::string& worker,
                                                       size_t most_bytes) {
  const int file = open(path.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_APPEND | O_CLOEXEC, 0644);
  // Writing the first byte shows whether the disk has room.
  if (file < 0 || write(file, "[", 1) != 1) {
    const int reason = errno;
    if (file >= 0) close(file);
    return absl::InvalidArgumentError(
        fmt::format("--profile {}: cannot write the file: {}", path, std::strerror(reason)));
  }
  std::unique_ptr<Profile> profile(new Profile(path, file, most_bytes));
  profile->Introduce(worker);
  return profile;
}

Profile::Profile(const std::string& path, int file, size_t most_bytes)
    : path_(path),
      most_bytes_(most_bytes),
      process_(getpid()),
      wall_ahead_(WallAhead()),
      file_(file),
      bytes_(1) {}

Profile::~Profile() {
  MutexLock lock(mutex_);
  CloseLocked();
}

void Profile::Introduce(const std::string& worker) {
  const std::string name = DumpJson(nlohmann::json(worker), {.ascii = true});
  Write(fmt::format(R"({{"name":"process_name","ph":"M","pid":{},"args":{{"name":{}}}}})", process_,
                    name));
  for (const auto& [row, title] :
       {std::pair(Row::kTraining, "training"), std::pair(Row::kWaits, "waits"),
        std::pair(Row::kExchanges, "exchanges"), std::pair(Row::kJoining, "joining"),
        std::pair(Row::kCheckpoints, "checkpoints"), std::pair(Row::kEvaluations, "evaluations")}) {
    Write(
        fmt::format(R"({{"name":"thread_name","ph":"M","pid":{},"tid":{},"args":{{"name":"{}"}}}})",
                    process_, static_cast<int>(row), title));
  }
}

void Profile::OnActivity(const Activity& activity) {
  const auto& [kind, begun, ended, blocked, steps] = activity;
  switch (kind) {
    case Activity::Kind::kStep:
      return Add(
          Row::kTraining, "step", begun, ended,
          fmt::format(R"("waited_for_store_us":{},"steps":{})", Microseconds(blocked), steps));
    case Activity::Kind::kWaitForBatch:
      return Add(Row::kWaits, "for a batch", begun, ended);
    case Activity::Kind::kWaitForMembers:
      return Add(Row::kWaits, "for other workers", begun, ended);
    case Activity::Kind::kPause:
      return Add(Row::kWaits, "paused", begun, ended);
    case Activity::Kind::kEvaluation:
      return Add(Row::kEvaluations, "evaluation", begun, ended);
  }
}

void Profile::OnExchange(const gossip::Exchange& exchange, Time ended) {
  const gossip::Exchange::Terms& terms = exchange.terms();
  Add(Row::kExchanges, NameOf(exchange.outcome()), exchange.begun_at(), ended,
      fmt::format(R"("member":{},"side":"{}","through":"{}")", terms.peer,
                  terms.begun_here ? "active" : "passive", NameOf(terms.way)));
}

void Profile::OnCopy(Time begun, Time ended, bool done) {
  Add(Row::kJoining, done ? "state transfer" : "state transfer failed", begun, ended);
}

void Profile::OnCheckpoint(Time begun, Time ended, bool done) {
  Add(Row::kCheckpoints, done ? "checkpoint" : "checkpoint failed", begun, ended);
}

void Profile::Add(Row row, std::string_view name, Time begun, Time ended,
                  std::string_view details) {
  if (ended - begun < 1us) return;
  // Both ends are rounded the same way, so that consecutive events do not overlap.
  const int64_t from = Microseconds(begun.time_since_epoch() + wall_ahead_);
  const int64_t to = Microseconds(ended.time_since_epoch() + wall_ahead_);
  Write(fmt::format(R"({{"name":"{}","ph":"X","ts":{},"dur":{},"pid":{},"tid":{},"args":{{{}}}}})",
                    name, from, to - from, process_, static_cast<int>(row), details));
}

void Profile::Write(std::string_view event) {
  MutexLock lock(mutex_);
  if (file_ < 0) return;
  const std::string text = fmt::format("{}\n{}", bytes_ == 1 ? "" : ",", event);
  const bool fits = bytes_ + text.size() + kEnd.size() <= most_bytes_;
  if (fits && write(file_, text.data(), text.size()) == static_cast<ssize_t>(text.size())) {
    bytes_ += text.size();
    return;
  }
  LogWarn("stopped writing the profile {}: {}", path_,
          fits ? "a write failed" : "it reached the size limit");
  // A part may have been written.
  [[maybe_unused]] const int cut = ftruncate(file_, static_cast<off_t>(bytes_));
  CloseLocked();
}

void Profile::CloseLocked() {
  if (file_ < 0) return;
  [[maybe_unused]] const ssize_t written = write(file_, kEnd.data(), kEnd.size());
  close(file_);
  file_ = -1;
}

}  // namespace grapevine::worker::metrics
