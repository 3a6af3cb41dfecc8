#pragma once

#include <cstdint>
#include <functional>
#include <span>

#include "base/clock.h"
#include "worker/script/background_pass.h"
#include "worker/script/exchange_plan.h"
#include "worker/script/merge.h"
#include "worker/script/part_schedule.h"
#include "worker/store/host_store.h"

namespace grapevine::script {

// The passes between the shared buffer and the store (merge.h), in the order that HandOverState
// decides. Another thread may use both during a pass, so call nothing else before its `then`.
//
// Lives on one thread. Borrows the weights and the store, which must outlive it.
class SharedBuffer {
 public:
  // The update that was merged last.
  struct Update {
    int64_t steps = 0;  // 0 if they differ between chunks
    Part part;
    bool discarded = false;  // none of it is in the store
    double seconds = 0;      // of its passes
    double cpu_seconds = 0;  // of its passes
  };

  // `weights`: in the shared memory; the first `trained` are parameters, the others statistics.
  // `on_pass_done`: see BackgroundPass.
  SharedBuffer(std::span<float> weights, size_t trained, store::HostStore& store,
               std::function<void()> on_pass_done);

  const Update& update() const { return update_; }

  // Starts to add the script's update of `steps` steps to the store, if `accepts` returns true.
  // That is called on the thread of the pass.
  // A part that is not accepted stays with the script, whose next hand-over has the whole model.
  void Merge(bool is_part, int64_t steps, std::function<bool(const UpdateNorms&)> accepts,
             std::function<void()> then);
  // Starts to write what the script has to add. After a part, only chunks that were mixed have
  // that: as many as are affordable, or all if the script has paused.
  void WriteChanges(Time now, float lookahead, std::function<void()> then);
  // Copies the store's weights to the buffer.
  void WriteWeights();

  // The chunks that were written last.
  const Part& written() const { return written_; }
  // Chooses what the next planned hand-over has.
  const Part& PlanNext(Time now, const ExchangePlan& plan);
  // The mean share of the model in the last hand back and in that hand-over.
  double CopiedShare(bool is_part) const;

  // If a pass is running, waits for it and calls its `then`.
  void FinishPass() { pass_.Finish(); }

 private:
  void StartPass(std::function<void()> work, std::function<void()> then);

  const std::span<float> weights_;
  const size_t trained_;
  store::HostStore& store_;
  Update update_;             // a running pass writes to it
  bool needs_whole_ = false;  // likewise
  Part written_, next_;
  double share_ = 1;       // of the model, that a hand-over can afford
  double part_steps_ = 0;  // between two parts; a moving average
  Time paused_after_{};    // if the script still has the buffer then
  PartSchedule schedule_{store_.chunks()};
  BackgroundPass pass_;
};

}  // namespace grapevine::script
