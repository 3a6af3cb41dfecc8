#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>

#include "base/clock.h"
#include "base/mutex.h"
#include "worker/gossip/view.h"
#include "worker/script/chief_news.h"
#include "worker/script/initial_weights.h"
#include "worker/script/logged_numbers.h"
#include "worker/script/message_fields.h"
#include "worker/script/script_activity.h"
#include "worker/script/script_batches.h"
#include "worker/script/script_exchange.h"
#include "worker/script/script_link.h"
#include "worker/script/script_model.h"
#include "worker/script/script_notices.h"
#include "worker/script/script_states.h"
#include "worker/train/lease_queue.h"
#include "worker/train/progress_meter.h"

namespace grapevine::script {

struct ScriptTrainerOptions {
  uint64_t seed = 1;  // the job's, for the order of samples
  // For both, see ScriptExchange::Session.
  ScriptExchange::OnHandOver on_hand_over;
  std::function<void(uint32_t)> on_edit = [](uint32_t) {};
  // The script has called finish(), and all of its work is in the store. Each Finish repeats it.
  std::function<void()> on_last_step = [] {};
  std::function<void()> on_signal = [] {};  // the script leaves after its current step
  // What the script's status() shows about exchanges and its member id.
  std::function<nlohmann::json()> status = [] { return nlohmann::json::object(); };
  // See gossip::Driver::CopyCarry.
  std::function<void(gossip::Neighbour, uint64_t, std::function<void(absl::Status)>)> copy_carry;
  // The script cannot go on: its weights are not finite any more. Called once.
  std::function<void(absl::Status)> on_failure = [](const absl::Status&) {};
  // chief_message() or notices() has changed, an update was discarded, or the script stops early.
  std::function<void()> on_report_due = [] {};
  // Gets the steps that each of the script's messages reports.
  std::function<void(const train::Activity&)> on_activity = [](const train::Activity&) {};
};

// Trains through a script, which computes in a process of its own. This is the script's session:
// its batches, its role as the chief, its states and its ending. Its weights go through
// ScriptExchange.
//
// Thread-safe: everything but long passes happens on the link's thread. Borrows link, store and
// leases, which must outlive it.
class ScriptTrainer final : public train::Trainer {
 public:
  ScriptTrainer(ScriptTrainerOptions options, ScriptLink& link,
                std::shared_ptr<const ScriptModel> model, ScriptStore& store,
                train::LeaseQueue& leases);
  ~ScriptTrainer() override;
  ScriptTrainer(const ScriptTrainer&) = delete;
  ScriptTrainer& operator=(const ScriptTrainer&) = delete;

  void Start() override;
  void Stop() override;
  void Pause() override;
  void Resume() override;
  void TakeWeights() override;
  void Finish() override;
  void SetProgress(uint32_t members, double epochs) override;
  void SetGuard(const train::GuardSettings& settings) override;
  // See ScriptBatches::SetBatching. REQUIRES: paused.
  void SetBatching(const api::Batching& job);
  // All three from any thread.
  void SetChief(Chief chief);
  // For both, see topology::v1::Progress.
  void SetStalled(bool stalled);
  void SetStoppedAt(std::optional<double> epochs);
  // The script's last message as the chief, for the next report. From any thread.
  std::string chief_message() const { return chief_.published(); }
  // Whether the script waits for the job to end before its last batch.
  bool stops_early() const { return stops_early_; }
  // See topology::v1::Report::untrained. Call it before LeaseQueue::Progress.
  std::vector<api::BatchRange> TakeUntrained();
  bool has_model() const { return has_model_; }  // the script has asked for its first batch
  // Gives the script the weights in the store, and takes back what it makes of them. Happens once
  // the script has called finish(), however long that takes.
  void Finalize(std::function<void(absl::StatusOr<train::Finalized>)> done) override;
  train::TrainerCounts counts() const override;

  // Fills the store with the weights that the script began with. Does nothing once the script has
  // trained, since they are gone then. REQUIRES: paused.
  void LoadOwnStart();

  const ScriptActivity& activity() const { return activity_; }
  const ScriptNotices& notices() const { return notices_; }
  LoggedNumbers& logged() { return logged_; }
  ScriptExchange& exchange() { return exchange_; }
  ScriptStates& states() { return states_; }
  const InitialWeights& initial() const { return initial_; }
  // See gossip::ScriptState. The script gets a donor's state with the next weights. All from one
  // thread.
  std::span<std::byte> AllocateState(size_t bytes);
  void TakeState();
  // In place of TakeState, for a state that is not for the script.
  std::shared_ptr<MappedFile> ReleaseState() { return std::move(donor_buffer_); }

  // The script loads a checkpoint's state, and the store gets its weights from the script.
  // `weights_of`: the path of another job's checkpoint, of which it takes only the model.
  void Restore(std::shared_ptr<MappedFile> state, const std::string& weights_of,
               std::function<void(absl::Status)> done);

  // Call it when there may be batches again. From any thread.
  void Wake();

  // Before Finalize: sets whether a checkpoint of the final weights follows. If so, the script goes
  // on after its evaluation only once that is written (NoteSaved).
  void AwaitCheckpoint(bool follows);
  void NoteSaved();
  // Whether the script has given the job's result. From any thread.
  bool finalized() const { return finalized_; }

 private:
  void On(const Message& message);
  void OnLoaded();
  void OnFinalized(train::ScriptResult result);
  void NoteReport(const ScriptReport& report);
  void NoteBatches(int64_t skipped, int64_t done);
  nlohmann::json Status() const;
  double Epochs() const;
  uint32_t Members() const;
  void AddChief(nlohmann::json& message);
  void NoteWaiting();
  void Serve();
  ScriptExchange::Session SessionForExchange();
  bool PrepareForState(bool checkpoint);
  void AnswerNext();
  void AskToFinalize();
  void CopyCarry(uint64_t publication);

  const ScriptTrainerOptions options_;
  const RealClock clock_;
  ScriptLink& link_;
  const std::shared_ptr<const ScriptModel> model_;
  std::atomic<bool> stops_early_ = false;
  std::atomic<bool> has_model_ = false;
  std::atomic<bool> stopped_ = false;
  std::atomic<bool> finalized_ = false;
  ScriptStore& store_;
  train::LeaseQueue& leases_;
  ScriptActivity activity_;
  ScriptNotices notices_;
  LoggedNumbers logged_;
  ChiefNews chief_;
  ScriptStates states_{link_, clock_, model_->frozen,
                       std::bind_front(&ScriptTrainer::PrepareForState, this)};
  InitialWeights initial_{model_->weights(), store_.grid(), model_->frozen, clock_};

  std::shared_ptr<MappedFile> donor_buffer_;  // used only on the thread that copies a donor's state
  ScriptExchange exchange_;

  // Used only on the link's thread.
  HandOverState& state_ = exchange_.state();
  bool saves_ = false;    // a checkpoint of its final weights follows
  bool stalled_ = false;  // as the coordinator has judged
  bool left_ = false;     // the script, which only supplies its state now
  ScriptBatches batches_;
  std::optional<ScriptBatches::Request> request_;  // the script waits for the answer
  std::optional<Time> working_since_;
  std::optional<Time> steps_began_;  // those that the script has not reported
  std::function<void(absl::StatusOr<train::Finalized>)> finalize_;
  std::optional<train::ScriptResult> result_;  // for a new coordinator, which asks again
  std::shared_ptr<MappedFile> donated_;
  std::function<void(absl::Status)> restored_;

  mutable Mutex mutex_;
  std::optional<double> stopped_at_ ABSL_GUARDED_BY(mutex_);
  std::vector<api::BatchRange> untrained_ ABSL_GUARDED_BY(mutex_);
  train::ProgressMeter progress_meter_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grapevine::script
