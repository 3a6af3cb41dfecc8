#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "api/topology.pb.h"
#include "base/clock.h"
#include "operator/coordinator/chief_role.h"
#include "operator/coordinator/directives.h"
#include "operator/coordinator/health_log.h"
#include "operator/coordinator/job_config.h"
#include "operator/coordinator/job_ending.h"
#include "operator/coordinator/job_record.h"
#include "operator/coordinator/job_stats.h"
#include "operator/coordinator/lease_dispatcher.h"
#include "operator/coordinator/loss_monitor.h"
#include "operator/coordinator/member_tree.h"
#include "operator/coordinator/rate_window.h"
#include "operator/coordinator/registrant.h"
#include "operator/coordinator/sink.h"
#include "operator/coordinator/snapshot.h"
#include "operator/coordinator/stats_aggregator.h"
#include "operator/coordinator/update_monitor.h"

namespace grapevine::coordinator {

// The value of Start.from for a role.
topology::v1::Start::From FromOf(membership::Role role);

// One job in the coordinator: its registrants, what they reported, and what they were told. Knows
// sinks, but no sessions or threads. Thread-compatible: guarded by the coordinator's lock.
class Job {
 public:
  // `first_request` is the id of the job's first request to a member.
  Job(const JobConfig& config, const JobRecord& before, uint64_t first_request, Time now);
  Job(const Job&) = delete;  // its parts refer to each other

  // Sends the spec to all registrants if the part that workers see has changed.
  void SetConfig(const JobConfig& config);
  const JobConfig& config() const { return config_; }

  // --- from the streams (job.cc) ---

  // Resumes the member that the registration names, or adds a new registrant, and answers Assign.
  // Returns an error if it claims an id or epoch that cannot have been issued, or if a resumed
  // member's model does not fit the job.
  absl::StatusOr<MemberId> OnRegister(const topology::v1::Register& registration,
                                      std::shared_ptr<Sink> sink, Time now);
  // Returns true if the reconciler should look, and an error if the worker broke the protocol and
  // must be disconnected.
  absl::StatusOr<bool> OnMessage(MemberId id, const WorkerMessage& message, Time now);
  // Returns true if the reconciler should look. Ignored if the registrant has a newer sink.
  bool OnBroken(MemberId id, const Sink* sink, Time now);
  void StopEveryone(const std::string& reason);

  // --- from the reconciler (job_observe.cc, job_apply.cc) ---

  Snapshot Observe() const;
  uint64_t Apply(const Directives& directives, const Clock& clock);

  // --- from time ---

  void Tick(Time now);
  // The coordinator itself did not run for `pause`: extends all deadlines by it.
  void Forgive(Duration pause);

  JobStats Stats() const;  // job_observe.cc

  // --- for a later coordinator (job_takeover.cc) ---

  JobRecord Record();
  bool NoteRecorded();

 private:
  double DataEpochs() const { return dispatcher_ ? dispatcher_->ledger().ScheduleFraction() : 0; }
  void SendView(Registrant& registrant);
  void SendAssign(Registrant& registrant, const topology::v1::Register& registration);
  absl::Status Resume(Registrant& member, const topology::v1::Register& registration, Time now);
  void SendPending(Registrant& member);

  // Why a worker with this model cannot take part; empty if it can.
  std::string WhyUnlike(const topology::v1::Built& built) const;
  absl::Status TakeBuilt(Registrant& registrant, const topology::v1::Built& built);
  void StartDispatcher(const progress::LedgerOptions& plan);
  absl::StatusOr<bool> OnReady(Registrant& registrant, const topology::v1::Ready& ready, Time now);
  bool OnReport(Registrant& registrant, const topology::v1::Report& report, Time now);
  bool NoteWarning(MemberId id, const topology::v1::Warning& warning);
  absl::StatusOr<bool> OnUnfit(Registrant& registrant, const topology::v1::Unfit& unfit);
  bool OnEvaluated(const Registrant& registrant, const topology::v1::Evaluated& evaluated,
                   Time now);
  // True if since the last call the samples were used up, a data epoch was completed, or all
  // recalled leases came back.
  bool ProgressChanged();

  void Begin(const Directives& directives, Time now);
  // Sets progress back to the checkpoint that a new roster loads, or else to where the script of
  // its first member begins. REQUIRES: dispatcher_.
  void SetBack(const Directives& directives);
  void Publish(const Publication& publication, const Clock& clock);
  RosterChange Depart(const membership::Removal& removal, bool lost, Time now);
  std::optional<RosterChange> Admit(MemberId id);
  void Erase(MemberId id, Time now);
  void Assign(const membership::Assignment& assignment);
  void AddDonors(MemberId joiner, topology::v1::Start& start) const;
  void SetGranting(bool granting, Time now);
  void RecallLeases(Time now);
  void SendFinish(Time now);
  void AskToFinalize(const Directives::ToMember& asked, Time now);
  void AskToSave(const Directives::ToMember& asked, Time now);
  void AskToEvaluate(MemberId member, Time now);
  void NoteUnanswered(const Pending& request, Time now);
  // `member` is gone: drops the requests that it has not answered.
  void GiveUpOn(MemberId member, Time now);

  // --- stalls and the chief (job_progress.cc) ---

  // These three return true if something has changed.
  bool NoteActivity(Registrant& member, const topology::v1::Report& report, Time now);
  bool JudgeStall(Registrant& member, const topology::v1::Report& report, Time now);
  bool UpdateChief();
  void Hear(const std::string& words, Time now);
  void NoteSummary(const std::string& lines);
  bool ChiefEvaluates(Time now);
  void BroadcastProgress(Time now);

  // --- from an earlier coordinator (job_takeover.cc) ---

  void TakeOver(const JobRecord& before, Time now);
  // True shortly after the takeover: members that the record lacks may still register.
  bool JustTakenOver(Time now) const;
  // True if such a member registers and has not left since the takeover.
  bool IsNewerThanRecord(const topology::v1::Register& registration, Time now) const;
  void AddMissing(const topology::v1::Register& registration, Time now);
  void TakeOverProgress();
  void AwaitMembers(Time now);

  // Variables that Observe copies are explained in Snapshot, under the same names.

  JobConfig config_;
  bool stopped_ = false;
  std::map<std::string, Snapshot::Warning> warnings_;  // by reason
  std::vector<std::string> summary_;                   // see JobStats
  std::set<std::string> pods_that_left_;               // see Snapshot
  std::optional<Snapshot::Unfit> unfit_;
  HealthLog health_;

  // The roster and its graph.
  MemberId next_member_ = 1;
  Registrants registrants_;
  ChiefRole chief_{registrants_, health_};
  size_t members_ = 0;
  std::optional<Time> had_members_at_;  // the last Tick with members, or the takeover
  std::optional<Time> training_since_;
  std::shared_ptr<const graph::Graph> graph_;
  MemberTree tree_;  // empty unless members average at once: after each step, or since SendFinish
  uint64_t epoch_ = 0;
  uint64_t graph_epoch_ =
      0;  // of graph_; lower than epoch_ if an earlier coordinator published more
  int64_t graph_changes_ = 0;
  Histogram graph_edits_{kEditsBounds};
  Histogram publish_seconds_{kPublishBounds};

  // From an earlier coordinator, and about the takeover.
  const Time made_at_;
  std::optional<Time> taken_over_at_;
  bool record_is_old_ = false;
  uint64_t epoch_before_ = 0;                          // in its record
  std::optional<progress::Progress> progress_before_;  // from that record, until dispatcher_ exists
  uint64_t first_epoch_ = 1;       // the lowest that this coordinator may publish
  std::set<MemberId> left_early_;  // members that left while JustTakenOver
  size_t awaited_ = 0;             // registrants that are `awaited`

  // The model, the data and who trains on them.
  std::optional<uint64_t> layout_hash_;  // this and the next one are from the first Built
  int64_t parameters_ = 0;
  std::unique_ptr<LeaseDispatcher> dispatcher_;  // null before the first Built
  std::string said_;                             // see topology::v1::Progress
  bool told_chief_evaluates_ = false;            // the same
  int64_t samples_before_ = 0;
  bool granting_ = false;
  std::optional<Time> leases_recalled_since_;

  // Evaluation while training.
  EvaluationState evaluation_;
  HubMessage evaluate_;     // of its request
  double evaluate_at_ = 0;  // data epochs done when that was sent
  std::deque<Evaluation> evaluations_;

  Saving saving_{config_, registrants_, [this] {
                   return dispatcher_ ? dispatcher_->Progress() : topology::v1::JobProgress();
                 }};
  Ending ending_{config_, registrants_, saving_, [this] { return DataEpochs(); }};

  // State at the last Record, which takes effect once that is written.
  struct Recorded {
    bool used_up = false;
    std::map<MemberId, uint64_t> last_reports;
  };
  std::optional<Recorded> recorded_;
  bool used_up_recorded_ = false;

  StatsAggregator aggregator_;
  RateWindow samples_rate_;
  RateWindow exchanges_rate_;
  LossMonitor loss_monitor_;
  UpdateMonitor update_monitor_{health_};
  std::optional<Time> rates_noted_;
  std::optional<Time> progress_told_;  // it is also sent with each change of the roster
  int64_t notified_data_epochs_ = 0;
  bool notified_used_up_ = false;
  bool notified_all_recalled_ = false;
};

}  // namespace grapevine::coordinator
