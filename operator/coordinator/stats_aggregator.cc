#include "operator/coordinator/stats_aggregator.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <utility>

#include "api/training_job.h"
#include "base/text.h"
#include "operator/coordinator/reported_count.h"

namespace grapevine::coordinator {
namespace {

void Add(const ExchangeTotals& from, ExchangeTotals& to) {
  to.completed += from.completed;
  to.busy += from.busy;
  to.refused += from.refused;
  to.timed_out += from.timed_out;
  to.torn += from.torn;
  for (int b = 0; b < api::kExchangeBuckets; ++b) to.seconds[b] += from.seconds[b];
  to.seconds_max = std::max(to.seconds_max, from.seconds_max);
}

// How many of each member's last exchanges make up ExchangeStatus::every_steps.
constexpr double kRecentModels = 8;

ExchangeTotals ToTotals(const topology::v1::Report& report) {
  ExchangeTotals totals{.completed = Count(report.exchanges().completed()),
                        .busy = Count(report.exchanges().busy()),
                        .refused = Count(report.exchanges().refused()),
                        .timed_out = Count(report.exchanges().timed_out()),
                        .torn = Count(report.exchanges().torn()),
                        .seconds_max = report.exchange_seconds_max()};
  const int buckets = std::min(report.exchange_seconds_buckets_size(), api::kExchangeBuckets);
  for (int b = 0; b < buckets; ++b) {
    totals.seconds[b] = std::min<uint64_t>(report.exchange_seconds_buckets(b), kMostCounted);
  }
  return totals;
}

void AddPartners(const topology::v1::Partners& reported, MemberStats& stats) {
  std::vector<MemberStats::Partner>& partners = stats.partners;
  const int count = std::min({reported.members_size(), reported.exchanges_size(),
                              static_cast<int>(MemberStats::kMostPartners)});
  for (int i = 0; i < count; ++i) {
    auto partner = std::ranges::find(partners, reported.members(i), &MemberStats::Partner::member);
    if (partner == partners.end()) {
      if (partners.size() == MemberStats::kMostPartners) partners.erase(partners.begin());
      partner =
          partners.insert(partners.end(), MemberStats::Partner{.member = reported.members(i)});
    }
    partner->exchanges += reported.exchanges(i);
  }
}

}  // namespace

std::string_view StageName(Stage stage) {
  switch (stage) {
    case Stage::kWaiting:
      return "waiting";
    case Stage::kTraining:
      return "training";
    case Stage::kFinishing:
      return "finishing";
    case Stage::kFinalizing:
      return "finalizing";
    case Stage::kDone:
      return "done";
  }
  return "";
}

void StatsAggregator::Admit(MemberId id, const std::string& pod, double copy_seconds) {
  MemberStats& stats = entries_[id].stats;
  stats.id = id;
  stats.pod = pod;
  stats.alive = true;
  stats.copy_seconds = copy_seconds;
  stats.loss = std::numeric_limits<double>::quiet_NaN();
  ++joined_;
  ++alive_;
}

void StatsAggregator::TakeOver(MemberId id, const std::string& pod) {
  Admit(id, pod, /*copy_seconds=*/0);
  entries_[id].counts_bytes = false;
}

void StatsAggregator::SetDevice(MemberId id, std::string_view device) {
  constexpr size_t kMostBytes = 100;
  const auto it = entries_.find(id);
  if (it != entries_.end()) it->second.stats.device = Beginning(device, kMostBytes);
}

void StatsAggregator::Report(MemberId id, const topology::v1::Report& report) {
  auto it = entries_.find(id);
  if (it == entries_.end()) return;
  MemberStats& stats = it->second.stats;
  NoteLink(report, it->second);
  stats.steps = report.steps();
  stats.samples = report.samples();
  stats.samples_per_second = report.samples_per_second();
  stats.loss = report.loss();
  stats.mean_staleness_steps =
      report.steps() > 0 ? report.staleness_sum() / static_cast<double>(report.steps()) : 0;
  stats.trainer_seconds = report.trainer_seconds();
  stats.blocked_seconds = report.blocked_seconds();
  stats.exchanges = report.seen_exchanges();
  const int64_t averages = Count(report.averages());
  averages_ += static_cast<double>(averages - stats.averages) /
               static_cast<double>(std::max<size_t>(alive_, 1));
  stats.averages = averages;
  stats.missed_averages = Count(report.missed_averages());
  const int64_t sent = std::clamp(report.bytes_sent(), stats.bytes_sent, api::kMostBytesSent);
  if (std::exchange(it->second.counts_bytes, true)) {
    bytes_sent_ = std::min(bytes_sent_ + sent - stats.bytes_sent, api::kMostBytesSent);
  }
  stats.bytes_sent = sent;
  stats.bytes_received = report.bytes_received();
  AddPartners(report.partners(), stats);
  const ExchangeTotals totals = ToTotals(report);
  const ExchangeTotals& before = it->second.exchanges;
  exchanges_completed_ += totals.completed - before.completed;
  exchanges_failed_ += totals.timed_out + totals.torn - before.timed_out - before.torn;
  it->second.exchanges = totals;
  std::optional<double>& distance = it->second.peer_distance;
  if (report.equal_members() > 0 && report.equal_members() >= alive_) {
    distance = 0;
  } else if (stats.exchanges > 0 && std::isfinite(report.peer_distance())) {
    distance = report.peer_distance();
  }
}

// REQUIRES: the entry has the steps of the report before.
void StatsAggregator::NoteLink(const topology::v1::Report& report, Entry& entry) {
  const bool named = std::ranges::any_of(api::kEncodings, [&](api::Encoding each) {
    return report.link().encoding() == api::ToString(each);
  });
  entry.link = named ? std::optional(report.link()) : std::nullopt;
  if (named) last_link_ = entry.link;
  const auto steps = static_cast<double>(Count(report.steps()) - Count(entry.stats.steps));
  if (steps <= 0 || !(report.seen_models() > 0 && report.seen_models() >= entry.models)) return;
  // At most one for a step: a member that does not train exchanges back to back.
  const double models = std::min(steps, report.seen_models() - entry.models);
  entry.models = std::min<double>(report.seen_models(), kMostCounted);
  const double kept = std::exp(-models / (kRecentModels * static_cast<double>(alive_ + 1)));
  recent_steps_ = kept * recent_steps_ + steps;
  recent_models_ = kept * recent_models_ + models;
}

std::optional<api::ExchangeStatus> StatsAggregator::Exchange() const {
  const auto speed = [](const topology::v1::Link& link) {
    return link.bytes_per_second() > 0 ? link.bytes_per_second() : HUGE_VAL;
  };
  const topology::v1::Link* slowest = nullptr;
  for (const auto& [id, entry] : entries_) {
    if (!entry.stats.alive || !entry.link) continue;
    if (slowest == nullptr || speed(*entry.link) < speed(*slowest)) slowest = &*entry.link;
  }
  if (slowest == nullptr && last_link_) slowest = &*last_link_;
  if (slowest == nullptr || recent_models_ == 0) return std::nullopt;
  const double tenths = std::clamp(std::round(slowest->bytes_per_second() * 8e-5), 1.0, 1e9);
  const double every = std::clamp(recent_steps_ / recent_models_, 1.0, 1e9);
  return api::ExchangeStatus{
      .encoding = slowest->encoding(),
      .megabits_per_second = slowest->bytes_per_second() > 0 ? tenths / 10 : 0,
      .every_steps = std::llround(every)};
}

void StatsAggregator::Leave(MemberId id, bool lost) {
  auto it = entries_.find(id);
  if (it == entries_.end() || !it->second.stats.alive) return;
  it->second.stats.alive = false;
  it->second.stats.partners.clear();
  --alive_;
  ++(lost ? lost_ : left_);
  if (entries_.size() - alive_ <= kMaxDeparted) return;
  auto oldest = std::ranges::find_if(entries_, [](const auto& a) { return !a.second.stats.alive; });
  Add(oldest->second.exchanges, forgotten_);
  entries_.erase(oldest);
}

void StatsAggregator::AddChange(RosterChange change) {
  changes_.push_back(std::move(change));
  if (changes_.size() > JobStats::kMaxChanges) changes_.pop_front();
}

void StatsAggregator::Fill(JobStats& stats) const {
  stats.joined = joined_;
  stats.left = left_;
  stats.lost = lost_;
  stats.exchanges = forgotten_;
  stats.changes.assign(changes_.begin(), changes_.end());
  for (const auto& [id, entry] : entries_) {
    stats.members.push_back(entry.stats);
    Add(entry.exchanges, stats.exchanges);
  }
  stats.loss = Loss();
  stats.consensus_distance = ConsensusDistance();
  stats.exchange = Exchange();
  stats.bytes_sent = bytes_sent_;
}

double StatsAggregator::Loss() const {
  double loss = 0;
  int64_t losses = 0;
  for (const auto& [id, entry] : entries_) {
    if (!entry.stats.alive || !std::isfinite(entry.stats.loss)) continue;
    loss += entry.stats.loss;
    ++losses;
  }
  return losses > 0 ? loss / static_cast<double>(losses) : std::numeric_limits<double>::quiet_NaN();
}

std::optional<double> StatsAggregator::ConsensusDistance() const {
  if (alive_ == 1) return 0;
  double sum = 0;
  int64_t known = 0;
  for (const auto& [id, entry] : entries_) {
    if (!entry.stats.alive || !entry.peer_distance) continue;
    sum += *entry.peer_distance * *entry.peer_distance;
    ++known;
  }
  if (known == 0) return std::nullopt;
  const auto n = static_cast<double>(alive_);
  return std::sqrt(sum / static_cast<double>(known) * (n - 1) / (2 * n));
}

}  // namespace grapevine::coordinator
