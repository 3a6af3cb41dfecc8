#include "operator/web/history_store.h"

#include <algorithm>
#include <chrono>
#include <cmath>

#include "base/text.h"

namespace grapevine::web {
namespace {

constexpr double kOverLook = 60;  // seconds between checks whether a job that is over has resumed

}  // namespace

double AgeOf(const api::ObjectMeta& job, api::WallTime now) {
  const auto created = api::ParseWallTime(job.creation_timestamp);
  if (!created) return 0;
  return std::max(0.0, std::chrono::duration<double>(now - *created).count());
}

void HistoryStore::Take(
    const std::vector<api::ObjectMeta>& jobs, api::WallTime now,
    const std::function<coordinator::JobStats(const coordinator::JobKey&)>& stats) {
  MutexLock lock(mutex_);
  std::map<coordinator::JobKey, Past> kept;
  for (const api::ObjectMeta& job : jobs) {
    const coordinator::JobKey key{job.name_space, job.name};
    Past& past = kept[key] = std::move(jobs_[key]);
    if (past.uid != job.uid) {
      // A new job of this name. Events from before the first Take are its own.
      past.series = {};
      past.next_look = 0;
      if (!past.uid.empty()) past.events.clear();
      past.uid = job.uid;
    }
    const double age = AgeOf(job, now);
    if (age < past.next_look || !past.series.Takes(age)) continue;
    const coordinator::JobStats current = stats(key);
    if (current.stage == coordinator::Stage::kDone) {
      past.next_look = age + kOverLook;
    } else if (current.stage != coordinator::Stage::kWaiting) {
      past.series.Add(age, current);
    }
  }
  jobs_ = std::move(kept);
}

void HistoryStore::Note(const coordinator::JobKey& job, api::WallTime now, bool warning,
                        const std::string& text, const std::string& reason) {
  MutexLock lock(mutex_);
  std::deque<Event>& events = jobs_[job].events;
  const std::string_view shown = Beginning(text, kMostText);
  if (!shown.contains(' ') || (!events.empty() && events.back().text == shown)) return;
  events.push_back({now, warning, std::string(shown), reason});
  if (events.size() > kMostEvents) events.pop_front();
}

nlohmann::json HistoryStore::Series(const coordinator::JobKey& job) const {
  MutexLock lock(mutex_);
  const auto past = jobs_.find(job);
  return (past == jobs_.end() ? History() : past->second.series).Columns();
}

nlohmann::json HistoryStore::Events(const coordinator::JobKey& job, const api::ObjectMeta& metadata,
                                    bool is_public) const {
  nlohmann::json events = nlohmann::json::array();
  MutexLock lock(mutex_);
  const auto past = jobs_.find(job);
  if (past == jobs_.end()) return events;
  for (const Event& event : past->second.events) {
    events.push_back({{"seconds", std::round(10 * AgeOf(metadata, event.at)) / 10},
                      {"warning", event.warning},
                      {"text", is_public ? event.reason : event.text}});
  }
  return events;
}

}  // namespace grapevine::web
