#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "base/clock.h"
#include "base/mutex.h"
#include "worker/gossip/hand_over.h"
#include "worker/script/background_pass.h"
#include "worker/script/exchange_planner.h"
#include "worker/script/hand_over_state.h"
#include "worker/script/idle_cores.h"
#include "worker/script/message_fields.h"
#include "worker/script/script_link.h"
#include "worker/script/script_store.h"
#include "worker/script/update_meter.h"
#include "worker/train/trainer.h"

namespace grapevine::script {

// What the job sets, in place of what its script does.
struct ScriptOverrides {
  ExchangeSettings exchanges;
  std::string lr_scale;  // as the script's option; empty: not set
};

// Takes a script's weights, checks and adds its update, awaits exchanges, and hands back what they
// have changed. The process that got the shared buffer last owns it. HandOverState decides what
// happens next, an ExchangePlan how often and with how much of the model, and ScriptStore computes.
//
// Lives on the link's thread, unless a method says otherwise. Borrows link, clock and store, which
// must outlive it.
class ScriptExchange {
 public:
  // See gossip::Driver::HandOver.
  using OnHandOver =
      std::function<void(const gossip::HandedOver&, std::function<void(ModelPart next)> done)>;
  struct Session {
    OnHandOver on_hand_over;
    std::function<void(uint32_t job_step)> on_edit;  // see gossip::Driver::BeginEdit
    std::function<bool()> asks_for_batch;            // see HandOverState::Next
    // While it holds, each step is handed over whole, and gets no lookahead.
    std::function<bool()> awaits_state;
    std::function<void()> on_change;  // of state(); it has to call Advance
    std::function<void(nlohmann::json message)> send_buffer;
    std::function<void()> on_last_step;            // all of the script's work is in the store
    std::function<void()> on_discarded;            // an update
    std::function<void(absl::Status)> on_failure;  // the weights stay not finite; called once
  };

  // `script_every`: see CombineSettings.
  ScriptExchange(Session session, ScriptLink& link, const Clock& clock, ScriptStore& store,
                 int64_t script_every);

  // The session tells it of the member's and the script's events.
  HandOverState& state() { return state_; }
  // Does everything that is possible now.
  void Advance();
  // Afterwards no other thread uses the buffer, and the script has been sent what the passes made.
  void FinishPasses();
  void OnWeights(HandOver hand_over);
  void NoteReport(const ScriptReport& report);
  void RequestWeights();
  void AddPlan(nlohmann::json& message) const;
  // Whether the store lacks more than the script's latest step.
  bool lacks_steps() const { return steps_since_whole_ > 1; }
  // Whether the script's weights may have a lookahead, now or once it has added its changes.
  bool looks_ahead() const { return added_ahead_ || written_ahead_; }

  // An exchange has changed `share` of the store. On the thread that has made it.
  void NoteExchange(Duration took, double share, Duration chunk_delay = {});

  // All of these from any thread.
  void SetMembers(uint32_t members);
  void SetGuard(const train::GuardSettings& settings);
  void SetOverrides(const ScriptOverrides& overrides);
  train::TrainerCounts AddCounts(train::TrainerCounts counts) const;
  std::string warning() const;  // see ExchangePlanner

 private:
  ExchangePlan PlanForScript() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Do(HandOverState::Action action);
  void Merge();
  bool Accepts(const UpdateNorms& norms);
  void NoteMerged();
  void AwaitExchanges();
  void WriteChanges();
  void SendWeights(bool discarded);
  void SendBuffer(nlohmann::json message);
  void StartPass(std::function<void()> work, std::function<void()> then);
  double ShareOf(const ModelPart& part) const;

  const Session session_;
  ScriptLink& link_;
  const Clock& clock_;
  ScriptStore& store_;
  const int64_t script_every_;
  double exchange_cpu_seconds_ = 0;  // of the gossip thread, at the end of its last exchange

  HandOverState state_;
  IdleCores cores_;
  Steps unmerged_;
  int64_t steps_since_exchange_ = 0, steps_since_whole_ = 0;  // hand-overs of these kinds
  uint64_t hand_overs_ = 0;
  uint64_t mixes_ = 0;  // of the store, at the last hand back
  // That of the last hand-over, of the last hand back, and of the next planned hand-over.
  ModelPart merged_, written_, next_;
  // A lookahead was in the last changes that the script is known to have added, and in the latest.
  bool added_ahead_ = false, written_ahead_ = false;
  double steps_per_part_ = 0;  // a moving average

  // A running pass uses these.
  UpdateMeter updates_{store_.chunks()};
  bool samples_steps_ = false;  // a script that is alone does not estimate their length
  bool accepted_ = true;        // the last update
  bool edited_ = false;         // it was the script's own edit, and far longer than those before
  double last_length_ = 0;      // of an update that was no edit
  double pass_seconds_ = 0, pass_cpu_seconds_ = 0;  // since the last hand-over

  mutable Mutex mutex_;
  uint32_t members_ ABSL_GUARDED_BY(mutex_) = 1;
  ExchangePlanner planner_ ABSL_GUARDED_BY(mutex_){store_.elements()};
  std::string lr_scale_ ABSL_GUARDED_BY(mutex_);
  train::UpdateGuard guard_ ABSL_GUARDED_BY(mutex_);
  int64_t not_finite_ ABSL_GUARDED_BY(mutex_) = 0;  // updates
  int not_finite_in_a_row_ ABSL_GUARDED_BY(mutex_) = 0;
  uint64_t staleness_ ABSL_GUARDED_BY(mutex_) = 0;

  BackgroundPass pass_;
};

}  // namespace grapevine::script
