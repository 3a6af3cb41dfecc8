#pragma once

#include <map>
#include <string>
#include <vector>

#include "operator/coordinator/final_evaluation.h"
#include "operator/coordinator/job_config.h"
#include "operator/coordinator/job_saving.h"
#include "operator/coordinator/job_stats.h"

namespace grapevine::coordinator {

// The end of a job's training: idle, finalize, the evaluation that the members share, and the final
// checkpoint. A result of true tells the reconciler to look. Thread-compatible.
class Ending {
 public:
  // Weights move while a member receives kLeastMove more bytes, until it has received kMostModels
  // models. The tree needs three at most; if it fails, exchanges need many more.
  static constexpr int64_t kLeastMove = 128 << 10;
  static constexpr int kMostModels = 32;
  // If a script's worker cannot write the final checkpoint, this many others try in turn. The
  // script waits up to kCopyLimit for an answer.
  static constexpr size_t kMostCopies = 2;
  static constexpr Duration kCopyLimit = 600s;

  // `data_epochs`: how many are done now.
  Ending(const JobConfig& config, Registrants& registrants, Saving& saving,
         std::function<double()> data_epochs)
      : config_(config),
        registrants_(registrants),
        saving_(saving),
        data_epochs_(std::move(data_epochs)) {}

  const EndState& state() const { return state_; }
  const std::optional<Evaluation>& result() const { return result_; }  // the last successful one

  void Begin(Time now, bool cut_short);
  void Cancel();  // training goes on
  // Notes whether the member has the final average. REQUIRES: Begin was called.
  bool OnReport(Registrant& member, const topology::v1::Report& report, int64_t parameters,
                Time now);
  void SendIdle();
  void SetSettled(bool settled, Time now);
  void OnRegister(const topology::v1::Register& registration);
  void OnLeave(const Registrant& registrant, bool script_left);
  void OnDeparted(const Registrant& member);
  void StopLateWorker(Registrant& registrant);
  void AskToFinalize(const Directives::ToMember& asked, Time now);
  bool OnFinalized(const Registrant& registrant, const topology::v1::Finalized& finalized,
                   Time now);
  // Counts only if this script has given a result without numbers.
  bool OnLaterResult(const Registrant& registrant, const topology::v1::ScriptResult& result);
  bool OnSliceEvaluated(const Registrant& registrant, const topology::v1::SliceEvaluated& evaluated,
                        Time now);
  // `path` is empty if the checkpoint could not be written.
  void OnCheckpoint(const Registrant& writer, const std::string& path,
                    const topology::v1::OfferedState& offered, Time now);
  void StopCopying() { offer_.reset(); }  // another request for a checkpoint takes its place
  bool AwaitsCheckpoint(Time now) const;
  void OnGone(MemberId member, Time now);
  void SendPending(MemberId member);
  void Forgive(Duration pause);

 private:
  // A member's received bytes. Not integers, since a worker may report any number.
  struct Received {
    double first = 0;  // in its first report since Begin: a new coordinator knows no earlier one
    double moved = 0;  // when weights last moved
  };

  // A script's final state, while other members try to write it.
  struct Offer {
    MemberId source = 0;
    topology::v1::OfferedState state;
    std::vector<MemberId> asked;
  };

  EndState::Script* ScriptOf(const Registrant& registrant);  // null for none
  // Notes whether weights move since Begin. `bytes`: the member's total, as it reports it.
  void NoteReceived(MemberId member, int64_t bytes, int64_t parameters, Time now);
  // REQUIRES: offer_, which ends if nobody is left to ask.
  void AskForCopy(Time now);
  bool TakeScriptResult(const Registrant& registrant, const topology::v1::ScriptResult& result,
                        Time now);
  // REQUIRES: result_ and state_.final_result.
  void SetNumbers(const topology::v1::ScriptResult& result);
  // REQUIRES: final_evaluation_.
  void ServeSlices();
  bool FailFinalize(const std::string& error);
  // Sets the final result once the checkpoint is written. REQUIRES: final_evaluation_ is finished.
  bool EndFinalize(Time now);
  void ForgetFinalize();

  const JobConfig& config_;
  Registrants& registrants_;
  Saving& saving_;
  const std::function<double()> data_epochs_;
  EndState state_;
  std::map<MemberId, Received> received_;
  std::vector<std::string> left_;  // see api::Meeting
  HubMessage finalize_;
  std::string path_;                                 // of the final checkpoint; empty for none
  std::optional<FinalEvaluation> final_evaluation_;  // once finalize_ is answered
  std::map<MemberId, HubMessage> slices_;            // unanswered requests of final_evaluation_
  std::optional<Offer> offer_;
  std::optional<Evaluation> result_;
};

}  // namespace grapevine::coordinator
