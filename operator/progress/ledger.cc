#include "operator/progress/ledger.h"

#include <algorithm>
#include <iterator>
#include <limits>
#include <utility>

#include "base/check.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace grapevine::progress {
namespace {

std::string Describe(const BatchRange& range) {
  return fmt::format("{}:{}-{}", range.data_epoch, range.first_batch, range.end_batch);
}

std::string Describe(const std::vector<BatchRange>& ranges) {
  if (ranges.empty()) return " none";
  std::string text;
  for (const BatchRange& range : ranges) text.append(" ").append(Describe(range));
  return text;
}

// Calls `visit` with the parts of `batches` that lie at offsets [from, to).
template <typename Visit>
void ForEachPart(const std::vector<Interval>& batches, int64_t from, int64_t to, Visit visit) {
  int64_t offset = 0;
  for (const Interval& interval : batches) {
    const int64_t begin = std::clamp<int64_t>(from - offset, 0, interval.size());
    const int64_t end = std::clamp<int64_t>(to - offset, 0, interval.size());
    if (begin < end) visit(Interval{interval.begin + begin, interval.begin + end});
    offset += interval.size();
  }
}

}  // namespace

int64_t Lease::batches() const {
  int64_t count = 0;
  for (const BatchRange& range : ranges) count += range.size();
  return count;
}

Ledger::Ledger(const LedgerOptions& options)
    : options_(options),
      batches_per_epoch_(options.batching().batches()),
      total_batches_(options.batches > 0
                         ? std::min(options.batches, batches_per_epoch_ * options.data_epochs)
                         : batches_per_epoch_ * options.data_epochs) {
  GRAPEVINE_CHECK(options.data_epochs >= 1);
  Reset(options.batches_before);
}

int64_t Ledger::SamplesIn(Interval batches) const {
  const api::Batching batching = options_.batching();
  const auto before = [&](int64_t batch) {
    return batch / batches_per_epoch_ * batching.SamplesBefore(batches_per_epoch_) +
           batching.SamplesBefore(batch % batches_per_epoch_);
  };
  return before(batches.end) - before(batches.begin);
}

int64_t Ledger::samples_total() const { return SamplesIn({0, total_batches_}); }

double Ledger::percent() const {
  return 100 * static_cast<double>(samples_done_) / static_cast<double>(samples_total());
}

int64_t Ledger::data_epochs_complete() const {
  if (done_.empty() || done_.first().begin > 0) return 0;
  return done_.first().end / batches_per_epoch_;
}

double Ledger::ScheduleFraction() const {
  return static_cast<double>(samples_done_) /
         static_cast<double>(SamplesIn({0, batches_per_epoch_}));
}

void Ledger::SetRate(MemberId member, double rate) { rates_[member] = rate; }

void Ledger::SetStep(MemberId member, int64_t samples) {
  steps_[member] = (std::max<int64_t>(samples, 1) - 1) / options_.batch_size + 1;
}

int64_t Ledger::BatchesInStep(MemberId member) const {
  const auto step = steps_.find(member);
  return step == steps_.end() ? 1 : step->second;
}

int64_t Ledger::FirstBatches(MemberId member) const {
  const int64_t step = BatchesInStep(member);
  if (!options_.by_data_epoch) return kFirstSteps * step;
  // Members that are about to join would otherwise begin the next data epoch long before this one.
  return std::clamp(batches_per_epoch_ / kFirstLeasesInDataEpoch, 2 * step, kFirstSteps * step);
}

int64_t Ledger::LeaseBatches(MemberId member, size_t members) const {
  auto rate = rates_.find(member);
  const int64_t step = BatchesInStep(member);
  auto by_time = static_cast<double>(FirstBatches(member));
  if (rate != rates_.end() && rate->second > 0) {
    const double per_second = rate->second / static_cast<double>(options_.batch_size);
    by_time = ToSeconds(kLeaseTime) * per_second;
    if (options_.near_data_epoch) {
      const double part =
          static_cast<double>(batches_per_epoch_) / (2.0 * static_cast<double>(members));
      by_time = std::clamp(part, ToSeconds(kShortLease) * per_second, by_time);
    }
  }
  int64_t left = free_.size();
  if (options_.by_data_epoch) {
    left = 0;
    for (const Interval part : free_.Within(NextDataEpoch())) left += part.size();
  }
  const auto share = static_cast<double>(left) / (2.0 * static_cast<double>(members));
  return std::max<int64_t>(1, static_cast<int64_t>(std::min(by_time, share)) / step) * step;
}

// The data epoch of the next free batch. REQUIRES: there is one.
Interval Ledger::NextDataEpoch() const {
  const int64_t first = free_.first().begin / batches_per_epoch_ * batches_per_epoch_;
  return {first, first + batches_per_epoch_};
}

bool Ledger::NextDataEpochBegins(MemberId member) const {
  const std::set<LeaseId>& leases = HeldBy(member).leases;
  if (leases.empty() || free_.empty()) return false;
  const Interval last = leases_.at(*leases.rbegin()).batches.back();
  return last.end <= NextDataEpoch().begin;
}

std::vector<Interval> Ledger::NextFree(int64_t batches) const {
  std::vector<Interval> next;
  const int64_t end = options_.by_data_epoch ? NextDataEpoch().end : total_batches_;
  for (Interval free : free_.Within({0, end})) {
    while (batches > 0 && free.size() > 0 && next.size() < kMaxRanges) {
      const int64_t left_of_epoch = batches_per_epoch_ - free.begin % batches_per_epoch_;
      next.push_back({free.begin, free.begin + std::min({batches, free.size(), left_of_epoch})});
      batches -= next.back().size();
      free.begin = next.back().end;
    }
  }
  return next;
}

std::optional<Lease> Ledger::Grant(MemberId member, size_t members) {
  GRAPEVINE_CHECK(members > 0);
  if (suspended_ || free_.empty()) return std::nullopt;
  return Grant(member, NextFree(LeaseBatches(member, members)), std::nullopt);
}

Lease Ledger::Grant(MemberId member, std::vector<Interval> batches, std::optional<int64_t> place) {
  Holding holding{.owner = member, .batches = std::move(batches), .place = place};
  for (const Interval& interval : holding.batches) {
    free_.Remove(interval);
    holding.size += interval.size();
  }
  return Hold(next_lease_++, std::move(holding));
}

Lease Ledger::Hold(LeaseId id, Holding holding) {
  Held& held = held_[holding.owner];
  held.leases.insert(id);
  held.unreported += holding.size - holding.done;
  return ToLease(id, leases_.emplace(id, std::move(holding)).first->second);
}

Ledger::Holdings::iterator Ledger::Drop(Holdings::iterator lease) {
  const Holding& holding = lease->second;
  auto held = held_.find(holding.owner);
  held->second.leases.erase(lease->first);
  held->second.unreported -= holding.size - holding.done;
  if (held->second.leases.empty()) held_.erase(held);
  return leases_.erase(lease);
}

const Ledger::Held& Ledger::HeldBy(MemberId member) const {
  static const Held kNothing{};
  auto held = held_.find(member);
  return held == held_.end() ? kNothing : held->second;
}

absl::StatusOr<Ledger::Holdings::iterator> Ledger::FindOwned(MemberId member, LeaseId lease,
                                                             int64_t count) {
  auto it = leases_.find(lease);
  if (it == leases_.end() || it->second.owner != member) {
    return absl::NotFoundError(fmt::format("lease {} is not member {}'s", lease, member));
  }
  if (count < 0 || count > it->second.size) {
    return absl::InvalidArgumentError(fmt::format("lease {} has {} batches, member {} says {}",
                                                  lease, it->second.size, member, count));
  }
  return it;
}

int64_t Ledger::Credit(Holding& holding, int64_t batches_done, Time now) {
  if (batches_done <= holding.done) return 0;
  int64_t samples = 0;
  ForEachPart(holding.batches, holding.done, batches_done, [&](Interval part) {
    done_.Add(part);
    samples += SamplesIn(part);
  });
  held_[holding.owner].unreported -= batches_done - holding.done;
  holding.done = batches_done;
  if (holding.quiet_since) holding.quiet_since = now;
  samples_done_ += samples;
  return samples;
}

void Ledger::Free(const Holding& holding, int64_t from) {
  ForEachPart(holding.batches, from, holding.size, [this](Interval part) { free_.Add(part); });
}

absl::StatusOr<int64_t> Ledger::Report(MemberId member, LeaseId lease, int64_t batches_done,
                                       Time now) {
  auto it = FindOwned(member, lease, batches_done);
  if (!it.ok()) return it.status();
  const int64_t samples = Credit((*it)->second, batches_done, now);
  if ((*it)->second.done == (*it)->second.size) Drop(*it);
  return samples;
}

std::optional<double> Ledger::SecondsFor(MemberId member, int64_t batches) const {
  auto rate = rates_.find(member);
  if (rate == rates_.end() || rate->second <= 0) return std::nullopt;
  return static_cast<double>(batches * options_.batch_size) / rate->second;
}

std::optional<RecallRequest> Ledger::Recall(MemberId idle, Time now) {
  if (suspended_ || !free_.empty()) return std::nullopt;
  auto slowest = leases_.end();
  double longest = -1;
  std::unordered_map<MemberId, int64_t> ahead;  // an owner works on its leases by ascending id
  for (auto it = leases_.begin(); it != leases_.end(); ++it) {
    const Holding& holding = it->second;
    int64_t& unreported = ahead[holding.owner];
    unreported += holding.size - holding.done;
    if (holding.owner == idle || holding.asked_at || holding.begun) continue;
    const double seconds =
        SecondsFor(holding.owner, unreported).value_or(std::numeric_limits<double>::infinity());
    if (seconds < longest) continue;  // among equals the one that is begun last
    longest = seconds;
    slowest = it;
  }
  if (slowest == leases_.end()) return std::nullopt;
  slowest->second.asked_at = now;
  return RecallRequest{slowest->first, slowest->second.owner};
}

std::vector<RecallRequest> Ledger::RecallAll(Time now, std::optional<MemberId> owner) {
  std::vector<RecallRequest> requests;
  for (auto& [id, holding] : leases_) {
    if (holding.asked_at || holding.begun || holding.owner != owner.value_or(holding.owner)) {
      continue;
    }
    holding.asked_at = now;
    requests.push_back({id, holding.owner});
  }
  return requests;
}

absl::StatusOr<int64_t> Ledger::Return(MemberId member, LeaseId lease, int64_t batches_done,
                                       int64_t first_unused, Time now) {
  auto it = FindOwned(member, lease, first_unused);
  if (!it.ok()) return it.status();
  Holding& holding = (*it)->second;
  if (batches_done > first_unused || first_unused < holding.done) {
    return absl::InvalidArgumentError(
        fmt::format("member {} returned lease {} from batch {} on, but {} are done", member, lease,
                    first_unused, std::max(batches_done, holding.done)));
  }
  const int64_t samples = Credit(holding, batches_done, now);
  Free(holding, first_unused);
  held_[member].unreported -= holding.size - first_unused;
  holding.size = first_unused;
  holding.begun = true;
  holding.asked_at.reset();
  holding.quiet_since = now;
  if (holding.done == holding.size) Drop(*it);
  return samples;
}

void Ledger::Reopen(const std::vector<BatchRange>& ranges) {
  if (Finished()) return;
  for (const Interval batches : ToIntervals(ranges).value_or(std::vector<Interval>())) {
    for (const Interval part : done_.Within(batches)) {
      done_.Remove(part);
      free_.Add(part);
      samples_done_ -= SamplesIn(part);
    }
  }
}

void Ledger::Release(MemberId member) {
  for (const LeaseId id : std::set<LeaseId>(HeldBy(member).leases)) {
    const auto lease = leases_.find(id);
    Free(lease->second, lease->second.done);
    Drop(lease);
  }
  rates_.erase(member);
  steps_.erase(member);
}

std::vector<Lease> Ledger::Expire(Time now) {
  std::vector<Lease> expired;
  bool hung = false;
  for (auto it = leases_.begin(); it != leases_.end();) {
    const std::optional<Time> expiry = ExpiryOf(it->second);
    if (!expiry || now < *expiry) {
      ++it;
      continue;
    }
    hung |= it->second.begun;
    expired.push_back(ToLease(it->first, it->second));
    Free(it->second, it->second.done);
    it = Drop(it);
  }
  if (hung) patience_ *= 2;
  return expired;
}

std::optional<Time> Ledger::ExpiryOf(const Holding& holding) const {
  if (holding.asked_at) return *holding.asked_at + kRecallTimeout;
  if (holding.quiet_since) return *holding.quiet_since + patience_;
  return std::nullopt;
}

void Ledger::Forgive(Duration pause) {
  for (auto& [id, holding] : leases_) {
    if (holding.asked_at) *holding.asked_at += pause;
    if (holding.quiet_since) *holding.quiet_since += pause;
  }
}

std::vector<BatchRange> Ledger::ToRanges(const std::vector<Interval>& batches) const {
  std::vector<BatchRange> ranges;
  for (Interval interval : batches) {
    while (interval.begin < interval.end) {
      const int64_t epoch = interval.begin / batches_per_epoch_;
      const int64_t first = epoch * batches_per_epoch_;
      const int64_t end = std::min(interval.end, first + batches_per_epoch_);
      ranges.push_back({epoch, interval.begin - first, end - first});
      interval.begin = end;
    }
  }
  return ranges;
}

Lease Ledger::ToLease(LeaseId id, const Holding& holding) const {
  std::vector<Interval> batches;
  ForEachPart(holding.batches, 0, holding.size,
              [&batches](Interval part) { batches.push_back(part); });
  return Lease{id, holding.owner, ToRanges(batches), holding.place};
}

std::vector<Lease> Ledger::LeasesOf(MemberId member) const {
  std::vector<Lease> leases;
  for (const LeaseId id : HeldBy(member).leases) leases.push_back(ToLease(id, leases_.at(id)));
  return leases;
}

absl::StatusOr<std::vector<Interval>> Ledger::ToIntervals(
    const std::vector<BatchRange>& ranges) const {
  std::vector<Interval> intervals;
  IntervalSet all;
  for (const BatchRange& range : ranges) {
    const bool inside = range.data_epoch >= 0 && range.data_epoch < options_.data_epochs &&
                        range.first_batch >= 0 && range.first_batch < range.end_batch &&
                        range.end_batch <= batches_per_epoch_ &&
                        range.data_epoch * batches_per_epoch_ + range.end_batch <= total_batches_;
    const int64_t first = inside ? range.data_epoch * batches_per_epoch_ : 0;
    const Interval batches{first + range.first_batch, first + range.end_batch};
    if (!inside || all.Overlaps(batches)) {
      return absl::InvalidArgumentError(
          fmt::format("batches {} {}", grapevine::progress::Describe(range),
                      inside ? "appear twice" : "are not in the job"));
    }
    all.Add(batches);
    intervals.push_back(batches);
  }
  return intervals;
}

absl::StatusOr<bool> Ledger::Adopt(const Lease& lease, int64_t batches_done) {
  absl::StatusOr<std::vector<Interval>> batches = ToIntervals(lease.ranges);
  if (!batches.ok()) return batches.status();
  const int64_t size = lease.batches();
  if (lease.id == 0 || leases_.contains(lease.id) || lease.ranges.size() > kMaxRanges ||
      batches_done < 0 || batches_done > size) {
    return absl::InvalidArgumentError(fmt::format("lease {} of {} batches in {} ranges, {} done",
                                                  lease.id, size, lease.ranges.size(),
                                                  batches_done));
  }
  next_lease_ = std::max(next_lease_, lease.id + 1);
  ForEachPart(*batches, 0, batches_done, [this](Interval claimed) {
    for (const Interval part : free_.Within(claimed)) {
      free_.Remove(part);
      done_.Add(part);
      samples_done_ += SamplesIn(part);
    }
  });
  bool free = batches_done < size;
  ForEachPart(*batches, batches_done, size,
              [&](Interval part) { free = free && free_.Covers(part); });
  if (!free) return false;
  ForEachPart(*batches, batches_done, size, [this](Interval part) { free_.Remove(part); });
  Hold(lease.id,
       {.owner = lease.owner, .batches = *std::move(batches), .size = size, .done = batches_done});
  return true;
}

Progress Ledger::Snapshot() const {
  Progress progress{samples_done_, data_epochs_complete(), {}, options_.batching()};
  for (const BatchRange& range : ToRanges(done_.ToVector())) {
    if (range.data_epoch >= progress.data_epoch) progress.done.push_back(range);
  }
  return progress;
}

absl::Status Ledger::Restore(const Progress& progress) {
  if (progress.data_epoch < 0 || progress.data_epoch > total_batches_ / batches_per_epoch_) {
    return absl::InvalidArgumentError(
        fmt::format("progress is in epoch {} of {}", progress.data_epoch, options_.data_epochs));
  }
  const absl::StatusOr<std::vector<Interval>> named = ToIntervals(progress.done);
  if (!named.ok()) {
    return absl::InvalidArgumentError(
        fmt::format("progress: {}", std::string(named.status().message())));
  }
  IntervalSet done(Interval{0, progress.data_epoch * batches_per_epoch_});
  IntervalSet free(Interval{progress.data_epoch * batches_per_epoch_, total_batches_});
  for (const Interval batches : *named) {
    if (done.Overlaps(batches)) {
      return absl::InvalidArgumentError(
          fmt::format("progress: done batches of an epoch before {}", progress.data_epoch));
    }
    done.Add(batches);
    free.Remove(batches);
  }
  int64_t samples = 0;
  for (Interval interval : done.ToVector()) samples += SamplesIn(interval);
  if (samples != progress.samples) {
    return absl::InvalidArgumentError(
        fmt::format("progress says {} samples, its batches hold {} in this job: the data or the "
                    "batch size is different",
                    progress.samples, samples));
  }
  leases_.clear();
  held_.clear();
  done_ = std::move(done);
  free_ = std::move(free);
  samples_done_ = samples;
  return absl::OkStatus();
}

void Ledger::Reset(int64_t batches_before) {
  const int64_t done = std::min(batches_before, total_batches_);
  Progress before{SamplesIn({0, done}), done / batches_per_epoch_, {}};
  if (const int64_t rest = done % batches_per_epoch_; rest > 0) {
    before.done.push_back({before.data_epoch, 0, rest});
  }
  GRAPEVINE_CHECK(Restore(before).ok());
}

std::string Ledger::Describe() const {
  std::string text =
      fmt::format("{} of {} batches done, {} of {} samples ({:.1f} %), {} of {} epochs complete\n",
                  done_.size(), total_batches_, samples_done_, samples_total(), percent(),
                  data_epochs_complete(), options_.data_epochs);
  text += fmt::format("free:{}{}\n", grapevine::progress::Describe(ToRanges(free_.ToVector())),
                      suspended_ ? " (suspended)" : "");
  for (const auto& [id, holding] : leases_) {
    text += fmt::format("lease {} of {}:{}, {} done{}{}\n", id, holding.owner,
                        grapevine::progress::Describe(ToLease(id, holding).ranges), holding.done,
                        holding.asked_at ? ", asked" : "", holding.begun ? ", begun" : "");
  }
  return text;
}

}  // namespace grapevine::progress
