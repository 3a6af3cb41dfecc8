#include "worker/script/shared_buffer.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/clock.h"
#include "worker/script/idle_cores.h"

namespace grapevine::script {

SharedBuffer::SharedBuffer(std::span<float> weights, size_t trained, store::HostStore& store,
                           std::function<void()> on_pass_done)
    : weights_(weights),
      trained_(trained),
      store_(store),
      pass_(store.elements(), std::move(on_pass_done)) {}

void SharedBuffer::Merge(bool is_part, int64_t steps,
                         std::function<bool(const UpdateNorms&)> accepts,
                         std::function<void()> then) {
  update_ = {.steps = is_part || written_ ? 0 : steps, .part = is_part ? next_ : Part()};
  if (is_part) part_steps_ += (static_cast<double>(steps) - part_steps_) / 4;
  schedule_.NoteMerged(update_.part);
  StartPass(
      [this, accepts = std::move(accepts)] {
        const Part& part = update_.part;
        const bool accepted = accepts(MeasureUpdate(store_, weights_, trained_, part));
        needs_whole_ = !accepted && part;
        update_.discarded = !accepted && !part;
        if (accepted) part ? AddUpdateOf(*part, store_, weights_) : AddUpdate(store_, weights_);
      },
      std::move(then));
}

void SharedBuffer::WriteChanges(Time now, float lookahead, std::function<void()> then) {
  const Chunks mixed = store_.TakeMixedChunks();
  written_.reset();
  if (update_.part) {
    written_ = now > paused_after_ ? schedule_.TakeAllChanged(mixed)
                                   : schedule_.TakeChanged(mixed, store_.next_to_mix(), share_);
  }
  StartPass(
      [this, lookahead] {
        written_ ? WriteChangesOf(*written_, store_, weights_)
                 : script::WriteChanges(store_, weights_, lookahead, trained_);
      },
      std::move(then));
}

void SharedBuffer::WriteWeights() {
  GRAPEVINE_CHECK(!pass_.running());
  written_.reset();
  script::WriteWeights(store_, weights_);
}

const Part& SharedBuffer::PlanNext(Time now, const ExchangePlan& plan) {
  paused_after_ = now + FromSeconds(plan.cycle / 2);
  // A GPU may end its copy too late for the next step, so hand-overs can be rarer than planned.
  share_ = plan.part * std::clamp(part_steps_ / static_cast<double>(plan.every), 1.0, 3.0);
  next_ = plan.part < 1 && !needs_whole_ ? schedule_.Next(store_.next_to_mix(), share_) : Part();
  return next_;
}

double SharedBuffer::CopiedShare(bool is_part) const {
  const auto share = [this](const Part& part) {
    return part ? static_cast<double>(part->size()) / store_.chunks() : 1;
  };
  return (share(written_) + (is_part ? share(next_) : 1)) / 2;
}

void SharedBuffer::StartPass(std::function<void()> work, std::function<void()> then) {
  pass_.Start(
      [this, work = std::move(work)] {
        const RealClock clock;
        const Time began = clock.Now();
        const double cpu_before = ThreadCpuSeconds();
        work();
        update_.seconds += ToSeconds(clock.Now() - began);
        update_.cpu_seconds += ThreadCpuSeconds() - cpu_before;
      },
      std::move(then));
}

}  // namespace grapevine::script
