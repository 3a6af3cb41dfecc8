#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "base/mutex.h"
#include "nlohmann/json_fwd.hpp"

namespace grapevine::script {

// The numbers that a script has logged, until a report takes them to the coordinator. Thread-safe.
class LoggedNumbers {
 public:
  struct Number {
    std::string name;
    int64_t step = 0;
    double value = 0;
  };
  struct Taken {
    std::vector<Number> numbers;
    std::optional<int64_t> complete_before;  // a step; see topology::v1::Report::logged_before
  };

  // Call it with each message of the script. Returns true if it is of the kind "numbers".
  bool Note(const nlohmann::json& message);
  Taken Take();

  bool is_half_full() const;    // more than api::kMostUnsentPoints would be dropped
  std::string warning() const;  // empty unless a name was beyond the limits of api/curve_limits.h

 private:
  mutable Mutex mutex_;
  Taken unsent_ ABSL_GUARDED_BY(mutex_);
  std::set<std::string> names_ ABSL_GUARDED_BY(mutex_) = {"loss"};
  bool has_left_out_ ABSL_GUARDED_BY(mutex_) = false;
};

}  // namespace grapevine::script
