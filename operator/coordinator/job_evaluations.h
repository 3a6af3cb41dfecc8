#pragma once

#include <deque>

#include "operator/coordinator/job_leasing.h"

namespace grapevine::coordinator {

// Evaluations during training: the request to one member, and the latest results.
// Thread-compatible.
class Evaluations {
 public:
  Evaluations(Registrants& registrants, const Leasing& leasing)
      : registrants_(registrants), leasing_(leasing) {}

  const EvaluationState& state() const { return state_; }
  const std::deque<Evaluation>& results() const { return results_; }

  // The next one is due a data epoch after the current progress.
  void CountFromNow() { state_.data_epochs = leasing_.data_epochs_done(); }
  void Ask(MemberId member, Time now);
  // Returns false if the answer is not awaited.
  bool OnEvaluated(MemberId member, const topology::v1::Evaluated& evaluated, Time now);
  // Later requests get more time than this one had. It may be that of the final evaluation.
  void NoteUnanswered(const Pending& request, Time now);
  void OnGone(MemberId member, Time now);
  void SendPending(MemberId member);
  void Forgive(Duration pause) { Postpone(state_.request, pause); }

 private:
  Registrants& registrants_;
  const Leasing& leasing_;
  EvaluationState state_;
  HubMessage message_;   // of the request
  double asked_at_ = 0;  // data epochs done when that was sent
  std::deque<Evaluation> results_;
};

}  // namespace grapevine::coordinator
