#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "absl/status/status.h"
#include "base/clock.h"
#include "worker/driver/script_state.h"
#include "worker/gossip/adaptive_timeout.h"
#include "worker/gossip/exchange.h"
#include "worker/gossip/gossip_counts.h"
#include "worker/gossip/hand_over.h"
#include "worker/gossip/view.h"
#include "worker/links/link_maker.h"
#include "worker/store/parameter_store.h"
#include "worker/transport/transport.h"
#include "worker/wire/exchange_policy.h"

namespace grapevine::gossip {

struct DriverOptions {
  uint64_t seed = 0;
  wire::ExchangePolicy policy;
  size_t trained = SIZE_MAX;  // see wire::CodedIn
  // The shortest timeout for a silent peer. Raise it where threads may be stalled for longer.
  Duration least_timeout = AdaptiveTimeout::kLeast;
  // Whether the trainer calls AwaitExchanges after each step.
  bool trainer_waits = false;
  // Called on the gossip thread when an exchange ends. Exchanges never overlap.
  std::function<void(const Exchange&, Time ended)> on_exchange = [](const Exchange&, Time) {};
  // Called on the gossip thread during CopyState: with 0 `received` when a donor begins to send,
  // after each chunk, and with two zeros at the end. `bytes` may be up to a chunk too high.
  std::function<void(uint64_t received, uint64_t bytes)> on_transfer = [](uint64_t, uint64_t) {};
  std::optional<ScriptState> script;  // set if a script trains; called on the gossip thread
};

// The gossip thread: passes events from the transport and calls from the owner to the engine, and
// carries out what the engine decides. Owns the thread; borrows transport, store, the maker of its
// links and clock, which must outlive it.
//
// Thread-safe: every method may be called from any thread and none waits for the network, except
// Stop.
class Driver {
 public:
  Driver(const DriverOptions& options, transport::Transport& transport,
         store::ParameterStore& store, links::LinkMaker& link_maker, const Clock& clock);
  ~Driver();  // stops first
  Driver(const Driver&) = delete;
  Driver& operator=(const Driver&) = delete;

  void Start();

  // Calls BeginNoMore, waits for the exchange under way until `deadline` at the latest, then ends
  // the thread. Idempotent.
  void Stop(Time deadline);

  // Closes all streams: a member with a new id is a stranger to its peers.
  void SetIdentity(const transport::Identity& identity);

  // Applies from the next offer on. A view whose epoch is not newer is ignored (a new identity
  // resets that).
  void SetView(View view);

  // Applies from the next offer on. An offer names its encoding, so members may differ in policy.
  void SetPolicy(const wire::ExchangePolicy& policy);

  // Notes a step of the trainer: `per_step` more exchanges are owed, up to max(per_step, 1) in all.
  // Cheap enough to call at every step.
  void NoteStep();

  // Instead of NoteStep, for a script. `done` is called on the gossip thread once the exchanges
  // that follow are no longer awaited, unless another hand-over has come before or the thread has
  // ended. It gets the part that the script is to hand over next.
  void HandOver(const HandedOver& hand_over, std::function<void(ModelPart next)> done);

  // Call it before a script's edit enters the store. Waits until no exchange can pass that to a
  // member that is yet to make it (EditOrder). REQUIRES: started, and the gossip thread
  // never waits for the caller's.
  void BeginEdit(uint32_t job_step);

  // Waits until the policy's pace allows another step; does not wait after Stop. Only for the
  // trainer thread, and only while no other thread waits for it.
  void AwaitExchanges();

  // Set it while the member has no lease. With Pace::kFree exchanges then run back to back.
  void SetStarved(bool on);

  // While set, other members do not wait for steps of this one, nor do they while it has no lease.
  // Set it while the trainer is paused or evaluates; initially set.
  void SetResting(bool on);

  // The job finishes: all models are averaged at once over `tree`. Without one, or if that fails,
  // exchanges run back to back in Float32. counts().settled is kept up to date. Only SetIdentity
  // undoes it.
  void Finish(const TreePlace& tree = {});

  // The script's last step is in the store. The average of Finish waits for this call, but no
  // longer than Finish::kScriptTimeout. Only SetIdentity undoes it.
  void NoteLastStep();

  // This member leaves the job soon: exchanges its model once more, so that others learn of its
  // last steps. counts().parted then tells that it has completed, or the average of Finish instead.
  void Part();
  // Part follows after the current step. A neighbour that leaves too waits for that.
  void AnnouncePart();

  // For after Finish, once the models are equal: begins and accepts no exchange until SetIdentity.
  // Streams stay open and state is still served. `done` is called on the gossip thread once the
  // exchange under way has ended: from then on nothing is mixed into the store.
  void Idle(std::function<void()> done);

  // Begins and accepts no exchange from now on; the one under way goes on. Cannot be undone.
  void BeginNoMore();

  // Copies weights and momentum (or a script's state in place of momentum) into `into`, from the
  // first donor that serves all of it. `into` is the driver's store, which nobody may train on
  // meanwhile, or another of the same shape, which must live until `done` is called. `done` is
  // called on the gossip thread with OK, or with Unavailable if every donor failed or this member
  // stops or gets a new identity. REQUIRES: no other copy is under way.
  void CopyState(std::vector<Neighbour> donors, store::ParameterStore& into,
                 std::function<void(absl::Status)> done);
  // The same, but it only leaves the script's state in ScriptState::allocate's memory.
  void CopyScriptState(std::vector<Neighbour> donors, std::function<void(absl::Status)> done);
  // The same with ScriptState::read_carry, while this member trains. It gives way to other copies.
  void CopyCarry(Neighbour chief, uint64_t publication, std::function<void(absl::Status)> done);

  GossipCounts counts() const;

 private:
  class Thread;
  std::unique_ptr<Thread> thread_;
};

}  // namespace grapevine::gossip
