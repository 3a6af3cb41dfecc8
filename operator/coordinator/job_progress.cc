// The part of Job that watches the members' progress, names the chief, and tells them of both.

#include <sstream>
#include <utility>

#include "base/log.h"
#include "base/text.h"
#include "fmt/format.h"
#include "operator/coordinator/job.h"

namespace grapevine::coordinator {
namespace {

constexpr size_t kMostSaid = 16 << 10;  // it goes to each member
constexpr size_t kMostSummaryLines = 8, kLongestSummaryLine = 500;

}  // namespace

bool Job::NoteActivity(Registrant& member, const topology::v1::Report& report, Time now) {
  if (member.standing != Standing::kMember || stopped_) return false;
  const bool stall_changed = JudgeStall(member, report, now);
  if (member.id == chief_.chief()) {
    Hear(report.says(), now);
    NoteSummary(report.summary());
    if (ChiefEvaluates(now) != told_chief_evaluates_) BroadcastProgress(now);
  }
  const bool resigned = chief_.OnResigned(member.id, report.resigned());
  if (resigned)
    LogInfo("member {} has resigned; the chief is member {}", member.id, chief_.chief());
  if (!stall_changed && !resigned) return false;
  UpdateChief();
  BroadcastProgress(now);
  return true;
}

bool Job::JudgeStall(Registrant& member, const topology::v1::Report& report, Time now) {
  const std::string& pod = member.rules.pod;
  const std::string before = member.stalled ? member.stalls.Describe() : "";
  member.stalls.OnReport(report, now);
  const Duration pause = member.stalls.pause();
  const std::optional<int32_t>& limit = config_.failure_policy.stall_seconds;
  const bool replaces = limit && member.stalls.known() && pause >= *limit * 1s;
  const bool was_stalled = std::exchange(member.stalled, replaces || member.stalls.stalled());
  bool changed = member.stalled != was_stalled;
  if (replaces) {
    changed |= health_.Replace(
        member.id, pod, api::kStalled,
        fmt::format("{}; failurePolicy.stallSeconds is {}", member.stalls.Describe(), *limit));
  } else if (member.stalled && (changed || pause >= 2 * member.described_pause)) {
    member.described_pause = pause;
    health_.Suspect(member.id, pod, api::kStalled, member.stalls.Describe());
  } else if (changed) {
    health_.Suspect(member.id, pod, api::kStalled, before);  // with the whole length of the pause
    health_.Recover(member.id, api::kStalled);
  }
  if (changed) {
    LogInfo("member {} of pod {}: {}", member.id, pod,
            member.stalled ? member.stalls.Describe() : "it makes progress again");
  }
  return changed;
}

bool Job::UpdateChief() { return config_.scripted && chief_.Update(); }

void Job::Hear(const std::string& words, Time now) {
  if (words.empty() || words == said_) return;
  if (words.size() > kMostSaid) {
    LogWarn("the chief's message is dropped: it must have at most {} bytes, got {}", kMostSaid,
            words.size());
    return;
  }
  said_ = words;
  for (auto& [id, registrant] : registrants_.by_id) registrant.has_heard = false;
  BroadcastProgress(now);
}

// That of the first chief stays.
void Job::NoteSummary(const std::string& lines) {
  if (!summary_.empty()) return;
  std::istringstream text(lines);
  for (std::string line; summary_.size() < kMostSummaryLines && std::getline(text, line);) {
    summary_.emplace_back(Beginning(line, kLongestSummaryLine));
  }
}

bool Job::ChiefEvaluates(Time now) {
  const Registrant* chief = registrants_.Find(chief_.chief());
  return chief != nullptr && !chief->stalled && chief->stalls.evaluates(now);
}

void Job::BroadcastProgress(Time now) {
  progress_told_ = now;
  HubMessage message;
  topology::v1::Progress& progress = *message.mutable_progress();
  update_monitor_.Fill(config_.failure_policy.reject_large_updates, progress);
  progress.set_members(static_cast<uint32_t>(members_));
  progress.set_speaker(chief_.chief());
  told_chief_evaluates_ = ChiefEvaluates(now);
  progress.set_chief_evaluates(told_chief_evaluates_);
  progress.set_awaits_checkpoint(ending_.AwaitsCheckpoint(now));
  if (dispatcher_) {
    progress.set_data_epochs(dispatcher_->ledger().ScheduleFraction());
    progress.set_fraction(dispatcher_->ledger().percent() / 100);
    if (const auto epochs = dispatcher_->stopped_at()) progress.set_stopped_at(*epochs);
    const auto [opener, data_epoch] = dispatcher_->opened();
    const Registrant* const has_turn = registrants_.Find(opener);
    const bool lost = has_turn == nullptr || has_turn->standing != Standing::kMember;
    if (config_.scripted && opener != 0 && lost) progress.set_inherited_turn(data_epoch + 1);
  }
  for (auto& [id, registrant] : registrants_.by_id) {
    if (registrant.standing != Standing::kMember) continue;
    progress.set_recorded_report(registrant.recorded_report);
    progress.set_said(std::exchange(registrant.has_heard, true) ? "" : said_);
    progress.set_stalled(registrant.stalled);
    progress.set_resign(id == chief_.chief() ? chief_.request() : 0);
    Send(registrant, message);
  }
}

}  // namespace grapevine::coordinator
