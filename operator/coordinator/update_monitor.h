#pragma once

#include <cstdint>
#include <limits>
#include <map>
#include <optional>
#include <string>

#include "api/health_rules.h"
#include "api/topology.pb.h"
#include "base/clock.h"
#include "operator/coordinator/health_log.h"

namespace grapevine::coordinator {

// Decides from what members report about their updates (train::UpdateGuard) whether one of them is
// unhealthy, or the training has diverged. A bad update is one that is large or not finite.
//
// - A member that discards an update is suspect until it has made kRecoveryUpdates healthy ones.
// - It relapses if it keeps making bad updates, or has them again and far more often than all
//   others together. It is then replaced, once another member has gone on with healthy ones.
// - If all members keep making bad updates, nobody is replaced. Large updates are accepted, and the
//   job has diverged until its loss is low again.
// - A job that never had a second member accepts large updates too, as a single process would.
//
// Thread-compatible. Borrows the log, which must outlive it.
class UpdateMonitor {
 public:
  explicit UpdateMonitor(HealthLog& log) : log_(log) {}

  // `enabled`: failurePolicy.rejectLargeUpdates. True if the log or diverged() has changed.
  bool OnReport(api::MemberId id, const std::string& pod, const topology::v1::Report& report,
                bool enabled, Time now);
  void Admit(api::MemberId id);
  void Leave(api::MemberId id) { members_.erase(id); }

  // Sets the fields that configure the members' guards.
  void Fill(bool enabled, topology::v1::Progress& progress) const;
  // See Snapshot::diverged.
  const std::string& diverged() const { return diverged_; }

 private:
  // When something began, and the healthy updates until then.
  struct Since {
    Time at;
    int64_t own = 0;
    int64_t peers = 0;
  };
  struct Member {
    topology::v1::Updates updates;  // as last reported
    Time progressed_at{};           // of the last report with new healthy updates
    double excess = 0;              // bad updates that healthy ones have not made up for
    int64_t incidents = 0;          // series of discarded updates
    const char* reason = nullptr;   // of the last one
    double loss_when_bad = 0;       // in the last report with a bad update
    int64_t healthy_when_bad = 0;   // the same
    std::optional<Time> relapsed_at;
    std::optional<Since> too_large;
    bool replaced = false;

    bool persistent() const { return excess >= api::kPersistentBadUpdates; }
    bool recovered() const { return updates.healthy() - healthy_when_bad >= api::kRecoveryUpdates; }
  };

  bool NoteBadUpdates(api::MemberId id, const std::string& pod, const topology::v1::Report& report,
                      bool enabled, Time now);
  void NoteAgreement(Time now);
  bool ReplaceAfterRelapse(api::MemberId id, const std::string& pod, Time now);
  bool CompareWithPeers(api::MemberId id, const std::string& pod, bool enabled, Time now);
  void NoteLoss(const Member& member, double loss);
  // The median over the members that are not suspect, without `except`; 0: none has one.
  double PeersMedian(double (topology::v1::Updates::*field)() const, api::MemberId except) const;

  HealthLog& log_;
  std::map<api::MemberId, Member> members_;
  bool had_peers_ = false;
  bool agreed_ = false;          // all members keep making bad updates, or some still do
  int64_t healthy_ = 0;          // updates of all members so far
  int64_t incidents_ = 0;        // of all members so far
  bool accepted_large_ = false;  // since the job has diverged
  double lowest_scale_ = std::numeric_limits<double>::infinity();  // of any member so far
  std::optional<double> first_loss_;
  double lowest_loss_ = 0;
  std::string diverged_;
};

}  // namespace grapevine::coordinator
