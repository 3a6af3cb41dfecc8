#include "worker/script/script_notices.h"

#include <sstream>

#include "api/object_fields.h"
#include "base/log.h"
#include "worker/script/message_fields.h"

namespace grapevine::script {

bool ScriptNotices::Take(const nlohmann::json& message) {
  const std::string kind = api::Text(message, "kind");
  const std::string text = api::Text(message, "text");
  MutexLock lock(mutex_);
  if (kind == "summary") {
    std::istringstream lines(text);
    for (std::string line; std::getline(lines, line);) LogInfo("script: {}", line);
    summary_ = text;
  } else if (kind == "warning") {
    warnings_.try_emplace(api::Text(message, "reason"), text);
  } else if (kind == "unfrozen") {
    unfrozen_ = text;
  } else if (kind == "inputs") {
    inputs_ = text;
  } else if (kind == "result") {
    if (!later_result_) later_result_ = ResultIn(message);
  } else {
    return false;
  }
  return true;
}

std::string ScriptNotices::inputs() const {
  MutexLock lock(mutex_);
  return inputs_;
}

std::optional<train::ScriptResult> ScriptNotices::later_result() const {
  MutexLock lock(mutex_);
  return later_result_;
}

std::string ScriptNotices::unfrozen() const {
  MutexLock lock(mutex_);
  return unfrozen_;
}

std::string ScriptNotices::summary() const {
  MutexLock lock(mutex_);
  return summary_;
}

std::map<std::string, std::string> ScriptNotices::warnings() const {
  MutexLock lock(mutex_);
  return warnings_;
}

}  // namespace grapevine::script
