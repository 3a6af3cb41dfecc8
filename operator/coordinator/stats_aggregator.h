#pragma once

#include <deque>
#include <map>
#include <optional>
#include <string>

#include "api/topology.pb.h"
#include "operator/coordinator/job_stats.h"

namespace grapevine::coordinator {

// Aggregates the members' reports into JobStats: statistics of every member ever admitted, exchange
// totals, and membership changes. Thread-compatible.
class StatsAggregator {
 public:
  // `bytes_sent` is what earlier coordinators have counted.
  explicit StatsAggregator(int64_t bytes_sent = 0) : bytes_sent_(bytes_sent) {}

  void Admit(MemberId id, const std::string& pod, double copy_seconds);
  // Admits a member of an earlier coordinator.
  void TakeOver(MemberId id, const std::string& pod);
  void SetDevice(MemberId id, std::string_view device);
  // Replaces the member's previous report. A member that has left may still report.
  void Report(MemberId id, const topology::v1::Report& report);
  void Leave(MemberId id, bool lost);
  void AddChange(RosterChange change);

  // Sets members, counts, exchanges, loss and changes, but not the members' sides: only the graph
  // knows them.
  void Fill(JobStats& stats) const;
  // Mean over the current members that have taken a step; NaN if there are none.
  double Loss() const;
  // Totals that Fill computes, in O(1).
  int64_t exchanges_completed() const { return exchanges_completed_; }
  int64_t exchanges_failed() const { return exchanges_failed_; }  // timed out or interrupted
  // By all members that the job has had; it never falls. A member that was taken over counts from
  // its first report on, since an earlier coordinator has counted an unknown part of its total.
  int64_t bytes_sent() const { return bytes_sent_; }
  // How often all members have averaged at once.
  int64_t averages() const { return static_cast<int64_t>(averages_); }
  // Estimates sqrt(mean ||x_i - mean x||^2) over the current members, from the distances that they
  // measured in their last exchanges: for uniformly random pairs, the mean of ||x_i - x_j||^2 is
  // 2n/(n-1) times the square of it. Zero once all have averaged at once at the end.
  std::optional<double> ConsensusDistance() const;
  // Over the slowest link of a current member, or else the one reported last. nullopt before that.
  std::optional<api::ExchangeStatus> Exchange() const;

  static constexpr size_t kMaxDeparted = 10'000;  // beyond this, only the totals are kept

 private:
  struct Entry {
    MemberStats stats;
    ExchangeTotals exchanges;
    std::optional<double> peer_distance;
    double models = 0;
    bool counts_bytes = true;  // false from TakeOver until the first report
    std::optional<topology::v1::Link> link;
  };

  void NoteLink(const topology::v1::Report& report, Entry& entry);

  std::map<MemberId, Entry> entries_;
  size_t alive_ = 0;
  ExchangeTotals forgotten_;
  int64_t exchanges_completed_ = 0;
  int64_t exchanges_failed_ = 0;
  int64_t bytes_sent_;
  double averages_ = 0;  // each counts in parts, as the members report it
  // Steps and exchanged models of all members, in which earlier ones count less.
  double recent_steps_ = 0, recent_models_ = 0;
  std::optional<topology::v1::Link> last_link_;
  int64_t joined_ = 0;
  int64_t left_ = 0;
  int64_t lost_ = 0;
  std::deque<RosterChange> changes_;
};

}  // namespace grapevine::coordinator
