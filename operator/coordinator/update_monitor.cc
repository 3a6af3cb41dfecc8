#include "operator/coordinator/update_monitor.h"

#include <algorithm>
#include <cmath>
#include <string_view>
#include <utility>
#include <vector>

#include "base/text.h"
#include "fmt/format.h"
#include "operator/coordinator/reported_count.h"

namespace grapevine::coordinator {
namespace {

using api::MemberId;
using topology::v1::Updates;

constexpr double kMostExcess = 2 * api::kPersistentBadUpdates;
constexpr char kRemedy[] = "try a lower learning rate or gradient clipping";

Updates UpdatesOf(const topology::v1::Report& report) {
  Updates updates = report.updates();
  updates.set_healthy(Count(updates.healthy()));
  updates.set_not_finite(Count(updates.not_finite()));
  updates.set_rejected(Count(updates.rejected()));
  updates.set_accepted_large(Count(updates.accepted_large()));
  return updates;
}

std::string Times(double ratio) {
  return ratio < 1e6 ? fmt::format("{:.0f} times", ratio) : fmt::format("{:.1e} times", ratio);
}

std::string Cause(std::string_view reason, const Updates& updates) {
  if (reason == api::kNotFinite) {
    return fmt::format("{} had NaN or infinite values and {} discarded",
                       Counted(updates.not_finite(), "update"),
                       updates.not_finite() == 1 ? "was" : "were");
  }
  if (updates.rejected() == 1) {
    return fmt::format("1 update was {} as large as usual and was rejected",
                       Times(updates.large_ratio()));
  }
  return fmt::format("{} updates were rejected; the last was {} as large as usual",
                     updates.rejected(), Times(updates.large_ratio()));
}

}  // namespace

void UpdateMonitor::Admit(MemberId id) {
  members_.try_emplace(id);
  had_peers_ |= members_.size() > 1;
}

bool UpdateMonitor::OnReport(MemberId id, const std::string& pod,
                             const topology::v1::Report& report, bool enabled, Time now) {
  if (!members_.contains(id)) {  // an earlier coordinator has judged its updates so far
    Admit(id);
    members_[id].updates = UpdatesOf(report);
  }
  if (members_[id].replaced) return false;
  const bool had_diverged = !diverged_.empty();
  bool changed = NoteBadUpdates(id, pod, report, enabled, now);
  if (agreed_ || members_[id].persistent()) NoteAgreement(now);
  changed |= ReplaceAfterRelapse(id, pod, now);
  changed |= CompareWithPeers(id, pod, enabled, now);
  NoteLoss(members_[id], report.loss());
  return changed || had_diverged == diverged_.empty();
}

bool UpdateMonitor::NoteBadUpdates(MemberId id, const std::string& pod,
                                   const topology::v1::Report& report, bool enabled, Time now) {
  Member& member = members_[id];
  const Updates before = std::exchange(member.updates, UpdatesOf(report));
  const Updates& updates = member.updates;
  const int64_t healthy = updates.healthy() - before.healthy();
  const int64_t not_finite = updates.not_finite() - before.not_finite();
  const int64_t rejected = updates.rejected() - before.rejected();
  const int64_t accepted = enabled ? updates.accepted_large() - before.accepted_large() : 0;
  const int64_t bad = not_finite + rejected + accepted;
  healthy_ += healthy;
  if (healthy > 0) member.progressed_at = now;
  member.excess += static_cast<double>(bad) - static_cast<double>(healthy) / api::kHealthyForOneBad;
  member.excess = std::clamp(member.excess, 0.0, kMostExcess);

  bool changed = false;
  if (bad > 0) {
    member.loss_when_bad = report.loss();
    member.healthy_when_bad = updates.healthy();
  } else if (member.recovered() && !member.relapsed_at) {
    changed |= log_.Recover(id, api::kNotFinite);
    changed |= log_.Recover(id, api::kUpdateRejected);
  }
  if (accepted > 0 && !std::exchange(accepted_large_, true) && diverged_.empty()) {
    diverged_ = fmt::format("an update of {} was {} as large as usual; {}",
                            members_.size() == 1 ? "the job's only worker" : "worker " + pod,
                            Times(updates.large_ratio()), kRemedy);
  }
  if (not_finite + rejected == 0) return changed;
  const bool new_series = before.healthy_in_a_row() > 0 || healthy > updates.healthy_in_a_row();
  if (member.incidents == 0 || new_series) {
    ++member.incidents;
    ++incidents_;
  }
  for (const auto& [count, reason] :
       {std::pair<int64_t, const char*>(rejected, api::kUpdateRejected),
        std::pair<int64_t, const char*>(not_finite, api::kNotFinite)}) {
    if (count == 0) continue;
    member.reason = reason;
    changed |= log_.Suspect(id, pod, reason, Cause(reason, updates));
  }
  // Bad batches reach all members, and a new one would get them too.
  const bool alone_in_it =
      member.incidents >= api::kRepeatedSeries &&
      member.incidents > api::kOverOthersSeries * (incidents_ - member.incidents);
  if (!member.relapsed_at && (member.persistent() || alone_in_it)) member.relapsed_at = now;
  return changed;
}

// Members that make no steps, for instance since they evaluate, do not count for ever.
void UpdateMonitor::NoteAgreement(Time now) {
  int64_t persistent = 0, others = 0;
  Time first_relapse = now, others_progressed{};
  const Member* example = nullptr;
  for (const auto& [id, member] : members_) {
    if (member.replaced) continue;
    if (member.persistent()) {
      ++persistent;
      first_relapse = std::min(first_relapse, member.relapsed_at.value_or(now));
      if (member.reason != nullptr) example = &member;
    } else {
      ++others;
      others_progressed = std::max(others_progressed, member.progressed_at);
    }
  }
  if (persistent == 0) agreed_ = false;
  const bool others_idle =
      persistent > 1 && now - std::max(first_relapse, others_progressed) >= api::kPeerPatience;
  if (agreed_ || example == nullptr || (others > 0 && !others_idle)) return;
  agreed_ = true;
  diverged_ = fmt::format(
      "the updates of {} {}; {}", persistent == 1 ? "the job's only worker" : "all workers",
      std::string_view(example->reason) == api::kNotFinite
          ? "have NaN or infinite values"
          : fmt::format("are about {} as large as before", Times(example->updates.large_ratio())),
      kRemedy);
}

bool UpdateMonitor::ReplaceAfterRelapse(MemberId id, const std::string& pod, Time now) {
  Member& member = members_[id];
  if (!member.relapsed_at) return false;
  bool has_peer = false, peer_went_on = false;
  for (const auto& [other_id, other] : members_) {
    if (other_id == id || other.replaced || other.excess >= 1) continue;
    has_peer = true;
    peer_went_on |= other.progressed_at >= *member.relapsed_at + api::kReportDelay;
  }
  if (agreed_ || (!has_peer && !member.persistent())) {
    member.relapsed_at.reset();
    return false;
  }
  if (!peer_went_on && !(has_peer && now - *member.relapsed_at >= api::kPeerPatience)) return false;
  member.replaced = true;
  return log_.Replace(id, pod, member.reason, Cause(member.reason, member.updates));
}

bool UpdateMonitor::CompareWithPeers(MemberId id, const std::string& pod, bool enabled, Time now) {
  Member& member = members_[id];
  if (member.replaced) return false;
  if (const double scale = member.updates.scale_size(); scale > 0) {
    lowest_scale_ = std::min(lowest_scale_, scale);
  }
  // Most reports need no pass over all members.
  const bool near = member.updates.median_size() < api::kSuspectRatio / 2 * lowest_scale_;
  const double peers = near ? lowest_scale_ : PeersMedian(&Updates::scale_size, id);
  const double ratio = enabled && peers > 0 ? member.updates.median_size() / peers : 0;
  if (!(ratio >= api::kSuspectRatio)) {
    member.too_large.reset();
    const bool known = !enabled || (peers > 0 && member.updates.median_size() > 0);
    return known && ratio < api::kSuspectRatio / 2 && log_.Recover(id, api::kUpdatesTooLarge);
  }
  const int64_t own = member.updates.healthy();
  const Since current{.at = now, .own = own, .peers = healthy_ - own};
  if (!member.too_large) member.too_large = current;
  if (now - member.too_large->at < api::kPeerPatience ||
      own - member.too_large->own < api::kRecoveryUpdates ||
      current.peers - member.too_large->peers < api::kRecoveryUpdates) {
    return false;
  }
  std::string cause =
      fmt::format("its updates are {} as large as those of other workers", Times(ratio));
  member.replaced = ratio >= api::kReplaceRatio && !agreed_;
  return member.replaced ? log_.Replace(id, pod, api::kUpdatesTooLarge, std::move(cause))
                         : log_.Suspect(id, pod, api::kUpdatesTooLarge, std::move(cause));
}

// After a large update the next ones may have the usual size although the model is ruined. So the
// loss has to be back in the lower half between the first one and the lowest.
void UpdateMonitor::NoteLoss(const Member& member, double loss) {
  if (diverged_.empty()) {
    if (!std::isfinite(loss)) return;
    lowest_loss_ = first_loss_ ? std::min(lowest_loss_, loss) : loss;
    if (!first_loss_) first_loss_ = loss;
    return;
  }
  if (agreed_ || !member.recovered()) return;
  const bool low_again =
      first_loss_ && loss != member.loss_when_bad && loss <= (*first_loss_ + lowest_loss_) / 2;
  if (accepted_large_ && !low_again) return;
  accepted_large_ = false;
  diverged_.clear();
}

double UpdateMonitor::PeersMedian(double (Updates::*field)() const, MemberId except) const {
  std::vector<double> values;
  for (const auto& [id, member] : members_) {
    const double value = (member.updates.*field)();
    if (id != except && value > 0 && !log_.IsSuspect(id)) values.push_back(value);
  }
  if (values.empty()) return 0;
  const auto middle = values.begin() + std::ssize(values) / 2;
  std::ranges::nth_element(values, middle);
  return *middle;
}

void UpdateMonitor::Fill(bool enabled, topology::v1::Progress& progress) const {
  progress.set_reject_large_updates(enabled && had_peers_ && !agreed_);
  progress.set_peers_scale_length(PeersMedian(&Updates::scale_length, 0));
  progress.set_peers_scale_size(PeersMedian(&Updates::scale_size, 0));
}

}  // namespace grapevine::coordinator
