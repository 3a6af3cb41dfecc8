#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "absl/status/statusor.h"
#include "base/clock.h"
#include "operator/coordinator/chief_role.h"
#include "operator/coordinator/job_broadcast.h"
#include "operator/coordinator/job_curves.h"
#include "operator/coordinator/job_ending.h"
#include "operator/coordinator/job_evaluations.h"
#include "operator/coordinator/job_health.h"
#include "operator/coordinator/job_leasing.h"
#include "operator/coordinator/job_rates.h"
#include "operator/coordinator/job_saving.h"
#include "operator/coordinator/job_takeover.h"
#include "operator/coordinator/job_views.h"

namespace grapevine::coordinator {

// One job in the coordinator. It changes the standing of its registrants (see registrant.h), and
// passes messages, directives and time on to its parts. No part refers to one that is declared
// after it. Knows sinks, but no sessions or threads.
//
//   stage_      what happens              next
//   ----------  ------------------------  ----------
//   kTraining   Directives::finish        kFinishing
//   kFinishing  Directives::leave_finish  kTraining
//   any         StopEveryone              kDone
//
// Thread-compatible: guarded by the coordinator's lock.
class Job {
 public:
  // `first_request` is the id of the job's first request to a member.
  Job(const JobConfig& config, const JobRecord& before, uint64_t first_request, Time now);
  Job(const Job&) = delete;  // its parts refer to each other

  // Sends the spec to all registrants if the part that workers see has changed.
  void SetConfig(const JobConfig& config);
  const JobConfig& config() const { return config_; }

  // --- from the streams ---

  // Resumes the member that the registration names, or adds a new registrant, and answers Assign.
  // Returns an error if it claims an id or epoch that cannot have been issued, or if a resumed
  // member's model does not fit the job.
  absl::StatusOr<MemberId> OnRegister(const topology::v1::Register& registration,
                                      std::shared_ptr<Sink> sink, Time now);
  // Notes a worker of another protocol. Returns true if the reconciler should look.
  bool OnMismatch(const topology::v1::Register& registration, Time now);
  // Returns true if the reconciler should look, and an error if the worker broke the protocol and
  // must be disconnected.
  absl::StatusOr<bool> OnMessage(MemberId id, const WorkerMessage& message, Time now);
  // Returns true if the reconciler should look. Ignored if the registrant has a newer sink.
  bool OnBroken(MemberId id, const Sink* sink, Time now);
  void StopEveryone(const std::string& reason);

  // --- from the reconciler ---

  Snapshot Observe() const;
  uint64_t Apply(const Directives& directives, const Clock& clock);

  // --- from time ---

  void Tick(Time now);
  // The coordinator itself did not run for `pause`: extends all deadlines by it.
  void Forgive(Duration pause);

  JobStats Stats() const;

  // --- for a later coordinator ---

  JobRecord Record();
  bool NoteRecorded() { return leasing_.NoteRecorded(); }

 private:
  absl::Status Resume(Registrant& member, const topology::v1::Register& registration, Time now);
  void SendPending(Registrant& member);
  void OnLeave(Registrant& registrant, const topology::v1::Leave& leave, Time now);
  absl::Status OnBuilt(Registrant& registrant, const topology::v1::Built& built);
  absl::StatusOr<bool> OnUnfit(Registrant& registrant, const topology::v1::Unfit& unfit);
  bool OnReport(Registrant& registrant, const topology::v1::Report& report, Time now);
  bool NoteActivity(Registrant& member, const topology::v1::Report& report, Time now);
  void SendCurves();
  bool UpdateChief() { return config_.scripted && chief_.Update(); }

  void Begin(const Directives& directives, Time now);
  void Publish(const Publication& publication, const Clock& clock);
  RosterChange Depart(const membership::Removal& removal, bool lost, Time now);
  std::optional<RosterChange> Admit(MemberId id);
  void Release(MemberId id);
  void Erase(MemberId id, Time now);
  void Assign(const membership::Assignment& assignment);
  void Finish(Time now);
  void AskToFinalize(const Directives::ToMember& asked, Time now);
  void AskToSave(const Directives::ToMember& asked, Time now);
  // stage_, but also whether the job has members and how far its end has come.
  Stage DetailedStage() const;

  JobConfig config_;
  Stage stage_ = Stage::kTraining;
  std::string stop_reason_;  // in kDone
  Registrants registrants_;
  std::optional<Time> had_members_at_;  // the last Tick with members, or the takeover
  std::string unfrozen_;                // see topology::v1::Assign
  // See Snapshot.
  std::optional<Time> training_since_;
  std::set<std::string> pods_that_left_;
  std::map<std::string, MismatchedWorker> mismatched_;
  std::optional<Snapshot::Unfit> unfit_;

  StatsAggregator aggregator_;
  Takeover takeover_;
  Views views_;
  Leasing leasing_;
  Rates rates_{config_, leasing_, aggregator_};
  JobCurves curves_{config_, registrants_, leasing_, aggregator_};
  Health health_{config_};
  ChiefRole chief_{registrants_, health_.log()};
  Evaluations evaluations_{registrants_, leasing_};
  Saving saving_{config_, registrants_, [this] { return leasing_.Progress(); }};
  Ending ending_{config_, registrants_, saving_, [this] { return leasing_.data_epochs(); }};
  Broadcast broadcast_;
};

}  // namespace grapevine::coordinator
