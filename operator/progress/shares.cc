#include "operator/progress/shares.h"

#include <algorithm>
#include <utility>
#include <vector>

namespace grapevine::progress {

Shares::Shares(Ledger& ledger, const std::set<MemberId>& members)
    : ledger_(ledger),
      divided_(ledger.free()),
      members_(std::ssize(members)),
      free_(divided_.size()) {
  for (const MemberId member : members) {
    Share share{.slot = std::ssize(shares_)};
    if (free_ > 0) BeginAt(divided_.first().begin / ledger.options().batching().batches(), share);
    shares_[member] = share;
  }
}

bool Shares::Holds(const std::set<MemberId>& members) const {
  return free_ == ledger_.free().size() && std::ssize(members) == members_ &&
         std::ranges::all_of(members, [this](MemberId each) { return shares_.contains(each); });
}

Interval Shares::BatchesOf(int64_t data_epoch) const {
  const int64_t batches = ledger_.options().batching().batches();
  return {data_epoch * batches, std::min((data_epoch + 1) * batches, ledger_.batches_total())};
}

// Finds the first share from this data epoch on that is not empty. That of a data epoch which has
// begun ends where a whole one would. If a whole share has whole steps of the optimiser, so has
// this one: gradients that are left at the end of the job would be lost.
void Shares::BeginAt(int64_t data_epoch, Share& share) const {
  const LedgerOptions& job = ledger_.options();
  for (; share.left == 0 && BatchesOf(data_epoch).size() > 0; ++data_epoch) {
    const Interval all = BatchesOf(data_epoch);
    const int64_t together =
        all.size() / job.step_batches % job.accumulated == 0 ? job.accumulated : 1;
    const int64_t step = job.step_batches / members_ * together;
    int64_t free = 0;
    for (const Interval part : divided_.Within(all)) free += part.size();
    const int64_t whole = free / (step * members_) * step;
    share.left = whole + std::clamp<int64_t>(free - whole * members_ - share.slot * step, 0, step);
    share.data_epoch = data_epoch;
    share.place = std::max(all.begin / members_, all.end / members_ - share.left);
  }
}

int64_t Shares::LeaseBatches(MemberId member) const {
  const int64_t step = ledger_.BatchesInStep(member);
  const std::optional<double> seconds = ledger_.SecondsFor(member, step);
  if (!seconds) return ledger_.FirstBatches(member) / step * step;
  const double steps = std::min(ToSeconds(kLeaseTime) / *seconds, static_cast<double>(free_));
  return std::max<int64_t>(static_cast<int64_t>(steps), 2) * step;
}

// The batches that `member` may get now, in whole steps. It waits instead of getting very few.
int64_t Shares::Room(MemberId member) const {
  const int64_t step = ledger_.BatchesInStep(member);
  const int64_t place = shares_.at(member).place;
  const int64_t lease = LeaseBatches(member);
  const int64_t part = std::max(ledger_.batches_total() / members_ / kParts, kLeastPart * step);
  int64_t room = lease;
  for (const auto& [id, other] : shares_) {
    if (other.left > 0 && place - other.place > kMostLead * lease) return 0;
    const int64_t unreported = ledger_.HeldBy(id).unreported;
    if (other.left > 0 || unreported > 0) {
      room = std::min(room, other.place - unreported + part - place);
    }
  }
  return room < std::min(lease, part / 2) ? 0 : room / step * step;
}

std::optional<Lease> Shares::Grant(MemberId member) {
  Share& share = shares_.at(member);
  const int64_t place = share.place;
  int64_t wanted = Room(member);
  if (share.left == 0 || wanted == 0 || ledger_.suspended()) return std::nullopt;
  std::vector<Interval> batches;
  for (int64_t end = place; share.left > 0 && share.place == end;) {
    for (const Interval part : ledger_.free().Within(BatchesOf(share.data_epoch))) {
      const int64_t count = std::min({part.size(), share.left, wanted});
      if (count == 0 || batches.size() == Ledger::kMaxRanges) break;
      batches.push_back({part.begin, part.begin + count});
      wanted -= count;
      share.left -= count;
      share.place += count;
      free_ -= count;
    }
    if (share.left > 0) break;
    end = share.place;
    BeginAt(share.data_epoch + 1, share);
  }
  return ledger_.Grant(member, std::move(batches), place);
}

}  // namespace grapevine::progress
