#include "operator/coordinator/job_health.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "absl/strings/ascii.h"
#include "base/log.h"
#include "base/text.h"
#include "fmt/format.h"

namespace grapevine::coordinator {
namespace {

constexpr size_t kLongestReason = 64;
constexpr size_t kLongestWarning = 1000;
constexpr size_t kMostWarnings = 24;
constexpr const char* kFinalLossWarning =
    "the final loss is not finite, although the final weights are; look for batches without "
    "targets in the evaluation";

}  // namespace

bool IsReason(const std::string& text) {
  return !text.empty() && text.size() <= kLongestReason &&
         std::ranges::all_of(text, absl::ascii_isalpha);
}

void Health::OnDeparted(MemberId member) {
  updates_.Leave(member);
  log_.Leave(member);
}

// Each reason is taken from one member only: others would repeat it in other words each second.
bool Health::NoteWarning(MemberId id, const topology::v1::Warning& warning) {
  if (!IsReason(warning.reason())) return false;
  const auto known = warnings_.find(warning.reason());
  const bool fresh = known == warnings_.end();
  if (fresh ? warnings_.size() >= kMostWarnings : known->second.member != id) return false;
  std::string message(Beginning(warning.message(), kLongestWarning));
  if (!fresh && known->second.message == message) return false;
  warnings_[warning.reason()] = {id, std::move(message)};
  return true;
}

void Health::Warn(MemberId member, const std::string& reason, std::string_view message) {
  warnings_[reason] = {member, std::string(Beginning(message, kLongestWarning))};
}

void Health::WarnOfLostProgress(const Registrant& first, membership::Start start,
                                const std::string& skipped, int64_t samples) {
  if (start == membership::Start::kCheckpoint) {
    if (skipped.empty()) return;
    Warn(first.id, "CheckpointUnreadable",
         "a checkpoint cannot be loaded, so the job continues from an older one: " + skipped);
  } else if (samples > 0 && first.batches_before == 0) {
    Warn(first.id, "StartedAnew",
         "training started again from the beginning, because no worker had the model and there was "
         "no checkpoint");
  }
}

void Health::NoteFinalLoss(MemberId member, double loss) {
  if (!std::isfinite(loss)) Warn(member, "FinalLossNotFinite", kFinalLossWarning);
}

bool Health::JudgeUpdates(const Registrant& member, const topology::v1::Report& report, Time now) {
  return updates_.OnReport(member.id, member.rules.pod, report,
                           config_.failure_policy.reject_large_updates, now);
}

bool Health::JudgeStall(Registrant& member, const topology::v1::Report& report, Time now) {
  const std::string& pod = member.rules.pod;
  const std::string before = member.stalled ? member.stalls.Describe() : "";
  member.stalls.OnReport(report, now);
  const Duration pause = member.stalls.pause();
  const std::optional<int32_t>& limit = config_.failure_policy.stall_seconds;
  const bool replaces = limit && member.stalls.known() && pause >= *limit * 1s;
  const bool was_stalled = std::exchange(member.stalled, replaces || member.stalls.stalled());
  bool changed = member.stalled != was_stalled;
  if (replaces) {
    changed |= log_.Replace(
        member.id, pod, api::kStalled,
        fmt::format("{}; failurePolicy.stallSeconds is {}", member.stalls.Describe(), *limit));
  } else if (member.stalled && (changed || pause >= 2 * member.described_pause)) {
    member.described_pause = pause;
    log_.Suspect(member.id, pod, api::kStalled, member.stalls.Describe());
  } else if (changed) {
    log_.Suspect(member.id, pod, api::kStalled, before);  // with the whole length of the pause
    log_.Recover(member.id, api::kStalled);
  }
  if (changed) {
    LogInfo("member {} of pod {}: {}", member.id, pod,
            member.stalled ? member.stalls.Describe() : "it makes progress again");
  }
  return changed;
}

void Health::Fill(Snapshot& snapshot) const {
  snapshot.warnings = warnings_;
  snapshot.unhealthy = log_.entries();
  snapshot.diverged = updates_.diverged();
}

void Health::Fill(JobStats& stats) const {
  stats.unhealthy = log_.entries();
  for (const auto& [reason, warning] : warnings_) stats.warnings[reason] = warning.message;
}

void Health::Fill(topology::v1::Progress& progress) const {
  updates_.Fill(config_.failure_policy.reject_large_updates, progress);
}

}  // namespace grapevine::coordinator
