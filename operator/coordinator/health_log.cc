#include "operator/coordinator/health_log.h"

#include <algorithm>
#include <utility>

namespace grapevine::coordinator {

using api::MemberId;
using api::UnhealthyWorker;

bool HealthLog::Suspect(MemberId member, const std::string& pod, std::string_view reason,
                        std::string message) {
  return Set({member, pod, "", std::string(reason), std::move(message), api::kSuspect});
}

bool HealthLog::Replace(MemberId member, const std::string& pod, std::string_view reason,
                        std::string message) {
  return Set({member, pod, "", std::string(reason), std::move(message), api::kReplaced});
}

bool HealthLog::Recover(MemberId member, std::string_view reason) {
  const auto found = std::ranges::find_if(entries_, [&](const UnhealthyWorker& each) {
    return each.member == member && each.reason == reason && each.state == api::kSuspect;
  });
  if (found == entries_.end()) return false;
  found->state = api::kRecovered;
  return true;
}

bool HealthLog::Leave(MemberId member) {
  bool changed = false;
  for (UnhealthyWorker& each : entries_) {
    if (each.member != member || each.state != api::kSuspect) continue;
    each.state = api::kLeft;
    changed = true;
  }
  return changed;
}

bool HealthLog::IsSuspect(MemberId member) const {
  return std::ranges::any_of(entries_, [&](const UnhealthyWorker& each) {
    return each.member == member && (each.state == api::kSuspect || each.state == api::kReplaced);
  });
}

bool HealthLog::Set(UnhealthyWorker entry) {
  const auto known = std::ranges::find_if(entries_, [&](const UnhealthyWorker& each) {
    return each.member == entry.member && each.reason == entry.reason;
  });
  if (known != entries_.end()) {
    if (known->state == api::kReplaced || known->state == api::kLeft) return false;
    return std::exchange(*known, entry).state != entry.state;
  }
  if (entries_.size() >= api::kMostUnhealthyWorkers) {
    auto old = std::ranges::find_if(entries_, [](const UnhealthyWorker& each) {
      return each.state == api::kRecovered || each.state == api::kLeft;
    });
    if (old == entries_.end())
      old = std::ranges::find(entries_, api::kReplaced, &UnhealthyWorker::state);
    if (old != entries_.end()) entries_.erase(old);
  }
  entries_.push_back(std::move(entry));
  return true;
}

}  // namespace grapevine::coordinator
