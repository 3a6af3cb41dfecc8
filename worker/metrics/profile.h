#pragma once

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>

#include "absl/base/thread_annotations.h"
#include "absl/status/statusor.h"
#include "base/clock.h"
#include "base/mutex.h"
#include "worker/gossip/exchange.h"
#include "worker/train/trainer.h"

namespace grapevine::worker::metrics {

// Writes what one worker does and when to a file for chrome://tracing and ui.perfetto.dev, with a
// row for each kind of work. Times are microseconds of the wall clock, so that the files of several
// workers can be combined. What took less than a microsecond is left out.
//
// Each event is written when it ends, by a write() of its own, which takes some microseconds. So
// the file can be read however the worker ends: if it is killed, only the events under way and the
// closing bracket, which the format does not need, are missing. If the file reaches its limit or
// the disk is full, the file is closed with a warning in the log, and the worker goes on.
//
// Thread-safe.
class Profile {
 public:
  static constexpr size_t kMostBytes = 256 << 20;  // more is too much for the programs that show it

  // Replaces an existing file. `worker`: the name to show. InvalidArgument if the file cannot be
  // written.
  static absl::StatusOr<std::unique_ptr<Profile>> Open(const std::string& path,
                                                       const std::string& worker,
                                                       size_t most_bytes = kMostBytes);
  ~Profile();
  Profile(const Profile&) = delete;
  Profile& operator=(const Profile&) = delete;

  void OnActivity(const train::Activity& activity);
  // REQUIRES: it has ended.
  void OnExchange(const gossip::Exchange& exchange, Time ended);
  void OnCopy(Time begun, Time ended, bool done);
  void OnCheckpoint(Time begun, Time ended, bool done);

 private:
  enum class Row { kTraining = 1, kWaits, kExchanges, kJoining, kCheckpoints, kEvaluations };

  Profile(const std::string& path, int file, size_t most_bytes);

  void Introduce(const std::string& worker);
  // `details`: the members of a JSON object.
  void Add(Row row, std::string_view name, Time begun, Time ended, std::string_view details = "");
  // `event`: one JSON object.
  void Write(std::string_view event);
  void CloseLocked() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const std::string path_;
  const size_t most_bytes_;
  const int process_;
  const Duration wall_ahead_;  // of the monotonic clock

  Mutex mutex_;
  int file_ ABSL_GUARDED_BY(mutex_);  // -1 once it is closed
  size_t bytes_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace grapevine::worker::metrics
