#pragma once

#include <cstdint>

namespace grapevine::script {

// What a script says when it hands over the shared buffer.
struct HandOver {
  bool due = false;         // it was planned, so exchanges follow
  bool waits = false;       // the script waits for the hand back
  bool part = false;        // the buffer has only the part that the sidecar has named
  bool rounded = false;     // the buffer has that form: see ScriptStore
  uint32_t job_step = 0;    // as the script counts them
  double copy_seconds = 0;  // for which this and the last hand back have stopped the script

  // Whether it has the script's model as it is.
  bool is_exact() const { return !part && !rounded; }
};

// Decides who has the shared buffer, and in which order the messages about it follow each other.
// After each event, the caller does what Next returns until that is kNone. The first row that fits
// counts. Rows with * wait while the member is paused. Only an exact hand-over leads to Final.
//
// clang-format off
//   the buffer is    what happens or holds                     next             action
//   ---------------  ----------------------------------------  ---------------  ---------------
//   WithScript       the job or the script has finished, or    Requested        RequestWeights
//                    WantWeights
//   WithScript     * it asks for a batch, weights are new      Requested        RequestWeights
//   these two        message "weights"; only a whole one       Received
//                    answers a request; after the script has
//                    finished, only an exact one
//   Received         the script has finished, weights are new  Final            ReportLastStep
//   Received         the script has finished                   Merging          Merge
//   Received       * the store's weights are new               WithScript       SendNewWeights
//   Received       *                                           Merging          Merge
//   Merging          the pass ends                             Merged
//   Merged         * due and accepted, and training goes on    AwaitsExchanges  AwaitExchanges
//   Merged                                                     Exchanged
//   AwaitsExchanges  they end, "request_buffer", the weights   Exchanged
//                    are new, or training is over
//   Exchanged        the script has finished before the        Final            ReportLastStep
//                    merge, or the member is paused too
//   Exchanged      * the store's weights are new               WithScript       SendNewWeights
//   Exchanged      * a whole update was not accepted           WithScript       SendLastWeights
//   Exchanged      *                                           Writing          WriteChanges
//   Writing          the pass ends                             Written
//   Written                                                    WithScript       SendChanges
//   Final            the job finishes again                    Final            ReportLastStep
//   Final            message "finalize"                        Evaluating
//   Evaluating       message "finalized"                       Final
//   any but a pass   message "load"                            Loading
//   Loading          message "loaded"; weights are new         Received
// clang-format on
//
// Pure: no thread, clock or weights. Thread-compatible.
class HandOverState {
 public:
  enum class Action : uint8_t {
    kNone,
    kRequestWeights,
    kMerge,            // OnMerged follows
    kAwaitExchanges,   // OnExchanged follows
    kWriteChanges,     // OnWritten follows
    kSendChanges,      // the script adds the buffer to its weights
    kSendNewWeights,   // the store's replace the script's
    kSendLastWeights,  // the same, since its update was discarded
    kReportLastStep,   // all of the script's work is in the store
  };

  // `asks_for_batch`: the script waits for an answer, so it hands over only if it is asked to.
  Action Next(bool asks_for_batch);

  // Of the member.
  void OnPause() { paused_ = true; }
  void OnResume() { paused_ = job_finished_ = false; }
  void OnNewWeights() { new_weights_ = true; }
  void WantWeights() { wants_weights_ = true; }
  // The script is asked for its steps now, since its finish() may come much later.
  void OnJobFinished();

  // Of the script. Weights are ignored if they were sent before it was told to load others.
  void OnWeights(const HandOver& hand_over);
  void OnScriptFinished() { script_finished_ = wants_weights_ = true; }
  // REQUIRES: !in_pass().
  void OnLoad();
  void OnLoaded();
  // REQUIRES: is_final().
  void OnFinalize();
  void OnFinalized() { buffer_ = Buffer::kFinal; }

  // The ends of actions.
  void OnMerged(bool accepted);
  void OnExchanged();
  void OnWritten();

  bool paused() const { return paused_; }
  bool job_finished() const { return job_finished_; }        // it has no more batches
  bool script_finished() const { return script_finished_; }  // it has called finish()
  bool has_begun() const { return has_begun_; }              // the script's first weights are gone
  bool may_train() const { return !paused_ && !new_weights_; }
  bool with_script() const {
    return buffer_ == Buffer::kWithScript || buffer_ == Buffer::kRequested;
  }
  bool in_pass() const { return buffer_ == Buffer::kMerging || buffer_ == Buffer::kWriting; }
  bool awaits_exchanges() const { return buffer_ == Buffer::kAwaitsExchanges; }
  bool is_final() const { return buffer_ == Buffer::kFinal; }
  const HandOver& last() const { return last_; }
  // Whether the last hand-over was planned, and more steps follow it.
  bool trains_on() const { return last_.due && !job_finished_ && !script_finished_; }

 private:
  enum class Buffer : uint8_t {
    kWithScript,
    kRequested,
    kReceived,
    kMerging,
    kMerged,
    kAwaitsExchanges,
    kExchanged,
    kWriting,
    kWritten,
    kFinal,
    kEvaluating,
    kLoading,
  };

  Action AfterReceived();
  Action AfterExchanged();
  Action Enter(Buffer next, Action action);

  Buffer buffer_ = Buffer::kReceived;
  HandOver last_;
  bool paused_ = true;
  bool job_finished_ = false, script_finished_ = false;
  bool has_begun_ = false;
  bool new_weights_ = false;     // the store's replace the script's at the next hand back
  bool wants_weights_ = false;   // with all of the script's steps
  bool accepted_ = true;         // the update that was merged last
  bool merged_last_ = false;     // no step follows that update
  bool owes_last_step_ = false;  // a report of it
};

}  // namespace grapevine::script
