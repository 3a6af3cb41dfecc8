#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "api/topology.pb.h"
#include "base/clock.h"
#include "operator/coordinator/sink.h"
#include "operator/progress/ledger.h"
#include "operator/progress/pace.h"
#include "operator/progress/shares.h"

namespace grapevine::coordinator {

using api::MemberId;

progress::Progress FromProto(const topology::v1::JobProgress& progress);

// Keeps every member supplied with batches: grants a lease before the previous one runs out,
// recalls leases when nothing is left to grant, and reassigns returned batches. The ledger records
// what is done and who owns what. While there are as many members of one size as the world size
// says, and none is slow, they get even shares. Thread-compatible.
class LeaseDispatcher {
 public:
  // `send` sends a message to a member, if it has a stream.
  LeaseDispatcher(const progress::LedgerOptions& options,
                  std::function<void(MemberId, const HubMessage&)> send);
  LeaseDispatcher(const LeaseDispatcher&) = delete;  // shares_ refers to it

  struct World {
    int64_t size = 1;
    int64_t first_members = 1;  // that wait for each other at the start
    bool always_even = false;   // however long members wait
  };
  void SetWorld(const World& world) { world_ = world; }

  // See Ledger::SetStep. Call it before AddMember.
  void SetStep(MemberId member, int64_t samples);
  // From now on `member` may be granted leases. REQUIRES: it has a stream.
  void AddMember(MemberId member, Time now);
  // `member` keeps its leases, but gets no more.
  void RemoveMember(MemberId member);
  // Frees the batches that `member` holds and has not reported as done.
  void Release(MemberId member, Time now);

  // Credits the batches done, and grants more if the member has too few left. If it stops early,
  // all leases are recalled, and once they are back the rest of the job counts as done.
  void OnReport(MemberId member, const topology::v1::Report& report, Time now);
  // Handles an answer to Recall, or the leases that a leaving member hands back.
  void OnReturn(MemberId member, const topology::v1::LeaseReturn& answer, Time now);
  // Takes over the leases that a member of an earlier coordinator registers with, except those that
  // another member has. Call OnResume next.
  void Adopt(MemberId member, const topology::v1::Register& registration);
  // A member is back on a new stream, with these leases. Sends again those that it lacks, and
  // recalls those that it no longer owns.
  void OnResume(MemberId member, const topology::v1::Register& registration, Time now);

  // `member` does not train: it gets no leases, and those that it has are recalled. nullopt: all
  // do.
  void SetCentre(std::optional<MemberId> member, Time now);

  void SetGranting(bool granting, Time now);
  // Recalls all leases: every member stops after its current batch.
  void RecallAll(Time now);
  void Tick(Time now);
  void Forgive(Duration pause) { ledger_.Forgive(pause); }

  // Sets progress to the first batches, or to `progress`, and drops all leases.
  void Reset(int64_t batches_before);
  absl::Status Restore(const progress::Progress& progress);  // errors: see progress::Continue

  topology::v1::JobProgress Progress() const;
  const progress::Ledger& ledger() const { return ledger_; }
  // The data epochs that were done before a member stopped early, if one has.
  std::optional<double> stopped_at() const { return stopped_at_; }

  // A member with less work left than this is granted more: twice the interval of reports.
  static constexpr Duration kEnough = 2s;
  static constexpr size_t kMostLeases = 8;  // held by one member
  // With `by_data_epoch`, a member with no more work than one of these may begin the next data
  // epoch.
  static constexpr int64_t kLastOfDataEpoch = 2;  // steps
  static constexpr Duration kNearlyDone = 100ms;
  static constexpr Duration kRecallPause = 100ms;  // between recalls for the same idle member
  static constexpr Duration kStartWait = 30s;      // see World::first_members

 private:
  bool AwaitsFirstMembers(Time now);
  void UpdateShares(Time now);
  void ServeAll(Time now);
  bool HasEnough(MemberId member) const;
  void Credit(MemberId member, uint64_t lease, int64_t batches_done, Time now);
  void EndIfStopped();
  void Serve(MemberId member, Time now);
  void Recall(MemberId idle, Time now);
  void SendRecalls(const std::vector<progress::RecallRequest>& recalls);
  void ServeHungry(Time now, MemberId last = 0);

  const std::function<void(MemberId, const HubMessage&)> send_;
  progress::Ledger ledger_;
  World world_;
  std::set<MemberId> members_;
  std::set<MemberId> other_size_;           // whose steps differ from those of the first member
  bool starts_ = true;                      // the first members are still coming
  std::optional<Time> first_member_at_;     // while they are
  std::optional<progress::Pace> pace_;      // while the members can have even shares
  std::optional<progress::Shares> shares_;  // while they have them
  std::optional<MemberId> centre_;
  std::set<MemberId> stopping_;  // whose last report said that they stop early
  std::optional<double> stopped_at_;
  std::set<MemberId> hungry_;          // those in members_ that got no lease
  std::map<MemberId, int64_t> steps_;  // as last reported
  std::set<MemberId> hung_;  // a lease of theirs expired, and no step since: they get no more
  std::map<MemberId, Time> recalled_at_;  // by idle member
};

}  // namespace grapevine::coordinator
