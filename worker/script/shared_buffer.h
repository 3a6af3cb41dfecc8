#pragma once

#include <cstdint>
#include <functional>
#include <span>

#include "worker/script/background_pass.h"
#include "worker/script/merge.h"
#include "worker/store/host_store.h"

namespace grapevine::script {

// The sidecar's side of the shared buffer: which process owns it, and the passes between it and the
// store (merge.h). One hand-over goes through the states in this order:
//
//   kWithScript [-> kRequested] -> kReceived -> kMerging -> kMerged [-> kAwaitsExchanges]
//               -> kWritingChanges -> kMerged -> kWithScript
//
// While it is busy(), another thread uses the buffer and the store. Call FinishPass before you use
// either of them, or any method that requires !busy().
//
// Lives on one thread. Borrows the weights and the store, which must outlive it.
class SharedBuffer {
 public:
  enum class State : uint8_t {
    kWithScript,
    kRequested,        // with the script, which was asked to hand it over
    kReceived,         // holds the script's weights; also the initial state
    kMerging,          // a pass adds the script's update to the store
    kMerged,           // the update is in the store
    kAwaitsExchanges,  // the update is in the store, and exchanges precede the hand back
    kWritingChanges,   // a pass writes what the script has to add to its weights
  };

  // The update that was merged last.
  struct Update {
    int64_t steps = 0;
    bool discarded = false;  // none of it is in the store
    double seconds = 0;      // of its passes
    double cpu_seconds = 0;  // of its passes
  };

  // `weights`: in the shared memory; the first `trained` are parameters, the others statistics.
  // `on_pass_done`: see BackgroundPass.
  SharedBuffer(std::span<float> weights, size_t trained, store::HostStore& store,
               std::function<void()> on_pass_done);

  State state() const { return state_; }
  // Whether the sidecar owns it.
  bool owned() const { return state_ != State::kWithScript && state_ != State::kRequested; }
  // Whether the merge of the script's update has begun or is done.
  bool merged() const { return owned() && state_ != State::kReceived; }
  bool busy() const { return state_ == State::kMerging || state_ == State::kWritingChanges; }
  // REQUIRES: !busy().
  const Update& update() const { return update_; }

  // Returns true if the script owns it and was not asked for it yet. The caller then asks.
  bool Request();
  // The script has handed it over. Does nothing if the sidecar owns it already.
  void Receive();
  // The script owns it from now on. REQUIRES: !busy().
  void Release();

  // Starts to add the script's update of `steps` steps to the store, if `accepts` returns true.
  // That is called on the thread of the pass, and `then` in kMerged. REQUIRES: kReceived.
  void Merge(int64_t steps, std::function<bool(const UpdateNorms&)> accepts,
             std::function<void()> then);
  // REQUIRES: kMerged.
  void AwaitExchanges();
  // Does nothing unless it awaits exchanges.
  void EndWait();
  // Starts the pass WriteChanges. `then` is called in kMerged. REQUIRES: merged() && !busy().
  void WriteChanges(float lookahead, std::function<void()> then);
  // Copies the store's weights to the buffer. REQUIRES: owned() && !busy().
  void WriteWeights();

  // If a pass is running, waits for it and calls its `then`.
  void FinishPass() { pass_.Finish(); }

 private:
  void StartPass(State state, std::function<void()> work, std::function<void()> then);

  const std::span<float> weights_;
  const size_t trained_;
  store::HostStore& store_;
  State state_ = State::kReceived;
  Update update_;  // a running pass writes to it
  BackgroundPass pass_;
};

}  // namespace grapevine::script
