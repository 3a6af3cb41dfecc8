#pragma once

#include <map>
#include <optional>
#include <string>

#include "absl/base/thread_annotations.h"
#include "base/mutex.h"
#include "nlohmann/json.hpp"
#include "worker/train/trainer.h"

namespace grapevine::script {

// What a script has to tell the job and its user: a summary of what the job does with it, warnings
// that concern the result, what it has unfrozen, its first inputs, and a result that it finds after
// the job's end. Reports carry them to the coordinator.
//
// Thread-safe.
class ScriptNotices {
 public:
  // Returns false if the script's message is none of these. Logs each line of a summary, and keeps
  // only the first warning of each reason.
  bool Take(const nlohmann::json& message);

  std::string summary() const;
  // See topology::v1::Report for these three.
  std::string unfrozen() const;
  std::string inputs() const;
  std::optional<train::ScriptResult> later_result() const;
  std::map<std::string, std::string> warnings() const;  // by reason

 private:
  mutable Mutex mutex_;
  std::string summary_ ABSL_GUARDED_BY(mutex_);
  std::string unfrozen_ ABSL_GUARDED_BY(mutex_);
  std::string inputs_ ABSL_GUARDED_BY(mutex_);
  std::optional<train::ScriptResult> later_result_ ABSL_GUARDED_BY(mutex_);
  std::map<std::string, std::string> warnings_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grapevine::script
