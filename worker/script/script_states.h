#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "base/clock.h"
#include "base/mutex.h"
#include "worker/driver/script_state.h"
#include "worker/script/script_link.h"

namespace grapevine::script {

// A script's whole state, including its weights. Both parts are safetensors files.
struct SavedState {
  gossip::SharedBytes state;
  std::string frozen_name;     // of the frozen tensors that `state` lacks; empty: it lacks none
  gossip::SharedBytes frozen;  // those tensors; empty if they are stored already
};

// Asks a script for its state, for joiners and for checkpoints.
//
// Thread-safe. Borrows link and clock, which must outlive it. It must outlive the tasks that
// ForJoiner and Save post to the link.
class ScriptStates {
 public:
  // How long a state is reused for joiners: averaging evens out later changes.
  static constexpr Duration kLasts = 10s;

  // The most that a request waits for `is_ready`.
  static constexpr Duration kReadyTimeout = 5s;

  // `is_ready`: whether the script may be asked now, for a checkpoint or else for a joiner. It is
  // called on the link's thread.
  ScriptStates(
      ScriptLink& link, const Clock& clock, gossip::Digests frozen,
      std::function<bool(bool checkpoint)> is_ready = [](bool) { return true; });

  // Of the script's frozen tensors, as it has reported them last.
  gossip::Digests frozen() const;

  // The state that the script keeps beside the weights, without the frozen tensors that the joiner
  // `has`. nullopt if there is no recent one; the script is then asked for it.
  // `untrained`: see gossip::ScriptState::read.
  std::optional<gossip::SharedBytes> ForJoiner(const gossip::Digests& has, bool untrained = false);
  // The same for gossip::ScriptState::read_carry. Publications of the chief's buffers have their
  // own numbers, from kBuffers on.
  static constexpr uint64_t kBuffers = uint64_t{1} << 52;
  std::optional<gossip::SharedBytes> Carry(uint64_t publication);
  // Until EndOffer, ForJoiner returns this whole state, so that another worker can write it.
  void Offer(gossip::SharedBytes state);
  bool EndOffer();  // false if there was none
  // Frees the states that are too old for joiners.
  void DropOld();

  // Gets the state for a checkpoint, after the script's current step. `stored`: the names of the
  // files of frozen tensors that exist; nullopt: the state must have all tensors. `done` is called
  // on the link's thread.
  using Saved = std::function<void(absl::StatusOr<SavedState>)>;
  void Save(std::optional<std::vector<std::string>> stored, Saved done);

  // Whether a Save waits for the script.
  bool saves() const { return unanswered_ > 0; }

  // The others only on the link's thread.
  // Sends the requests that need not wait any longer.
  void Ask();
  bool waits_to_ask() const { return !unasked_.empty(); }
  void OnState(const Message& message);
  void OnCarry(const Message& message);
  void OnFrozen(const Message& message);
  // A state from before the script's first step is not reused after it: it lacks the optimiser's
  // state, and whatever the script initialises from its first batch.
  void OnSteps(int64_t steps);
  // Ends every Save, also later ones, with Cancelled.
  void Stop();

 private:
  using LeftOut = std::pair<gossip::Digests, bool>;  // frozen tensors; the optimisers' state
  struct Recent {
    gossip::SharedBytes state;
    Time at;
    uint64_t publication = 0;  // of `carry`
  };

  struct Request {
    nlohmann::json body;
    std::shared_ptr<MappedFile> digests;
    Time since;
  };

  void OnSaved(const Message& message);

  ScriptLink& link_;
  const Clock& clock_;
  const std::function<bool(bool)> is_ready_;

  // Used only on the link's thread.
  std::deque<Request> unasked_;
  std::deque<Saved> saves_;  // answered in turn
  bool stepped_ = false;
  bool stopped_ = false;

  std::atomic<size_t> unanswered_ = 0;  // the size of saves_
  mutable Mutex mutex_;
  gossip::Digests frozen_ ABSL_GUARDED_BY(mutex_);
  // By the tensors that they leave out, so that joiners with the same ones share a state.
  std::map<LeftOut, Recent> recent_ ABSL_GUARDED_BY(mutex_);
  std::optional<LeftOut> asked_ ABSL_GUARDED_BY(mutex_);
  std::array<std::optional<Recent>, 2> carry_ ABSL_GUARDED_BY(mutex_);  // objects, and buffers
  bool asked_for_carry_ ABSL_GUARDED_BY(mutex_) = false;
  std::optional<gossip::SharedBytes> offered_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grapevine::script
