#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "operator/coordinator/job_views.h"
#include "operator/coordinator/lease_dispatcher.h"

namespace grapevine::coordinator {

// What a job trains, and how far it has come. The first worker's Built says how many batches there
// are. Until then no lease is granted, and all counts are 0. Once all workers of a script's job are
// gone, as while it is suspended, the next one may give it another length. Thread-compatible.
class Leasing {
 public:
  Leasing(const JobConfig& config, Registrants& registrants, const Views& views,
          const JobRecord& before)
      : config_(config),
        registrants_(registrants),
        views_(views),
        progress_before_(before.progress) {}
  Leasing(const Leasing&) = delete;  // dispatcher_ refers to it

  const progress::Ledger* ledger() const {  // null before the first Built
    return dispatcher_ ? &dispatcher_->ledger() : nullptr;
  }
  int64_t parameters() const { return parameters_; }  // of the model
  double data_epochs() const { return ledger() ? ledger()->ScheduleFraction() : 0; }
  int64_t data_epochs_done() const { return ledger() ? ledger()->data_epochs_done() : 0; }
  topology::v1::JobProgress Progress() const;  // for a checkpoint

  // Why a worker with this model and data cannot take part; empty if it can.
  std::string WhyUnlike(const topology::v1::Built& built) const;
  // For a worker that WhyUnlike refuses. If it has other data than a worker that stays, nobody can
  // tell whose is complete, so the job fails: see Snapshot::unfit.
  void OnRefused(const Registrant& registrant, const topology::v1::Built& built);
  // Returns true if this has restored the recorded progress. If the job has no members and cannot
  // continue from the worker's checkpoint, it fails: see Snapshot::unfit. REQUIRES: WhyUnlike is
  // empty.
  bool OnBuilt(Registrant& registrant, const topology::v1::Built& built);
  // Sets progress back to the checkpoint that a new roster loads, or else to where the script of
  // its first member begins. `first_roster`: of this coordinator. REQUIRES: ledger().
  void SetBack(const Directives& directives,
               const std::vector<topology::v1::Checkpoint>& checkpoints, bool first_roster);

  // See LeaseDispatcher.
  void AddMember(MemberId member, Time now);
  void RemoveMember(MemberId member);
  void Release(MemberId member, Time now);
  void OnResume(MemberId member, const topology::v1::Register& registration, bool adopt, Time now);
  void UpdateCentre(Time now);
  void SetGranting(bool granting, Time now);
  bool RecallAll(Time now);  // false if it was called before, and none were granted since
  bool recalled() const { return recalled_since_.has_value(); }
  void Tick(Time now);
  void Forgive(Duration pause);
  // These two return true if since the last one the samples were used up, a data epoch was
  // completed, or all recalled leases came back.
  bool OnReport(Registrant& registrant, const topology::v1::Report& report, Time now);
  bool OnReturn(MemberId member, const topology::v1::LeaseReturn& answer, Time now);

  // For JobRecord::progress. Call NoteRecorded once that is written; it returns true if this is the
  // first record in which the samples are used up.
  std::optional<progress::Progress> Record();
  bool NoteRecorded();

  void Fill(Snapshot& snapshot) const;
  void Fill(JobStats& stats) const;
  void Fill(topology::v1::Progress& progress) const;

 private:
  // The state at the last Record.
  struct Recorded {
    bool used_up = false;
    std::map<MemberId, uint64_t> last_reports;
  };
  // What the reconciler acts on.
  struct Milestones {
    bool used_up = false;
    int64_t data_epochs = 0;
    bool all_recalled = false;

    bool operator==(const Milestones&) const = default;
  };

  bool HasWorkers() const;  // that have built their model

  // All of these require dispatcher_.
  void UpdateWorld();
  bool RestoreRecord();
  bool RefuseSameData(Registrant& member, const std::string& inputs);
  absl::Status RestoreCheckpoint(const std::string& path,
                                 const std::vector<topology::v1::Checkpoint>& checkpoints);
  void Refuse(const Registrant* loader, const std::string& checkpoint, const absl::Status& why);
  bool MilestonesChanged();

  const JobConfig& config_;
  Registrants& registrants_;
  const Views& views_;
  std::optional<uint64_t> layout_hash_;
  int64_t parameters_ = 0;
  std::optional<LeaseDispatcher> dispatcher_;
  std::optional<progress::Progress> progress_before_;  // from the record, until dispatcher_ exists
  int64_t samples_before_ = 0;                         // see JobStats
  std::optional<Snapshot::Unfit> unfit_;               // from then on no lease is granted
  bool granting_ = false;
  std::optional<Time> recalled_since_;
  Milestones notified_;
  std::optional<Recorded> recorded_;
  bool used_up_recorded_ = false;
};

}  // namespace grapevine::coordinator
