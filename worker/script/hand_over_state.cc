#include "worker/script/hand_over_state.h"

#include "base/check.h"

namespace grapevine::script {

HandOverState::Action HandOverState::Next(bool asks_for_batch) {
  switch (buffer_) {
    case Buffer::kWithScript:
      return wants_weights_ || (new_weights_ && asks_for_batch && !paused_)
                 ? Enter(Buffer::kRequested, Action::kRequestWeights)
                 : Action::kNone;
    case Buffer::kReceived:
      return AfterReceived();
    case Buffer::kMerged:
      return trains_on() && accepted_ && !paused_
                 ? Enter(Buffer::kAwaitsExchanges, Action::kAwaitExchanges)
                 : AfterExchanged();
    case Buffer::kAwaitsExchanges:
      return trains_on() && !new_weights_ ? Action::kNone : AfterExchanged();
    case Buffer::kExchanged:
      return AfterExchanged();
    case Buffer::kWritten:
      return Enter(Buffer::kWithScript, Action::kSendChanges);
    case Buffer::kFinal:
      return owes_last_step_ ? Enter(Buffer::kFinal, Action::kReportLastStep) : Action::kNone;
    default:
      return Action::kNone;
  }
}

HandOverState::Action HandOverState::AfterReceived() {
  merged_last_ = script_finished_ && last_.is_exact();
  if (paused_ && !script_finished_) return Action::kNone;
  return new_weights_ ? AfterExchanged() : Enter(Buffer::kMerging, Action::kMerge);
}

HandOverState::Action HandOverState::AfterExchanged() {
  if (merged_last_ || (script_finished_ && paused_ && last_.is_exact())) {
    return Enter(Buffer::kFinal, Action::kReportLastStep);
  }
  if (paused_) return Enter(Buffer::kExchanged, Action::kNone);
  if (new_weights_) return Enter(Buffer::kWithScript, Action::kSendNewWeights);
  if (!accepted_ && !last_.part) return Enter(Buffer::kWithScript, Action::kSendLastWeights);
  return Enter(Buffer::kWriting, Action::kWriteChanges);
}

HandOverState::Action HandOverState::Enter(Buffer next, Action action) {
  buffer_ = next;
  if (next == Buffer::kWithScript) has_begun_ = true;
  if (action == Action::kSendNewWeights) new_weights_ = false;
  if (action == Action::kReportLastStep) owes_last_step_ = false;
  return action;
}

void HandOverState::OnJobFinished() {
  paused_ = false;
  job_finished_ = true;
  owes_last_step_ = is_final();
  wants_weights_ = true;
}

void HandOverState::OnWeights(const HandOver& hand_over) {
  if (!with_script()) return;
  buffer_ = Buffer::kReceived;
  last_ = hand_over;
  wants_weights_ &= script_finished_ ? !hand_over.is_exact() : hand_over.part;
}

void HandOverState::OnLoad() {
  GRAPEVINE_CHECK(!in_pass());
  buffer_ = Buffer::kLoading;
  has_begun_ = true;
}

void HandOverState::OnLoaded() {
  buffer_ = Buffer::kReceived;
  new_weights_ = true;
}

void HandOverState::OnFinalize() {
  GRAPEVINE_CHECK(is_final());
  buffer_ = Buffer::kEvaluating;
}

void HandOverState::OnMerged(bool accepted) {
  GRAPEVINE_CHECK(buffer_ == Buffer::kMerging);
  buffer_ = Buffer::kMerged;
  accepted_ = accepted;
}

void HandOverState::OnExchanged() {
  if (buffer_ == Buffer::kAwaitsExchanges) buffer_ = Buffer::kExchanged;
}

void HandOverState::OnWritten() {
  GRAPEVINE_CHECK(buffer_ == Buffer::kWriting);
  buffer_ = Buffer::kWritten;
}

}  // namespace grapevine::script
