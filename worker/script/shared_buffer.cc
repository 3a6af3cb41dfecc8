#include "worker/script/shared_buffer.h"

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

void SharedBuffer::Merge(int64_t steps, std::function<bool(const UpdateNorms&)> accepts,
                         std::function<void()> then) {
  update_ = {.steps = steps};
  StartPass(

      [this, accepts = std::move(accepts)] {
        update_.discarded = !accepts(MeasureUpdate(store_, weights_, trained_));
        if (!update_.discarded) AddUpdate(store_, weights_);
      },
      std::move(then));
}

void SharedBuffer::WriteChanges(float lookahead, std::function<void()> then) {
  StartPass(

      [this, lookahead] { script::WriteChanges(store_, weights_, lookahead, trained_); },
      std::move(then));
}

void SharedBuffer::WriteWeights() {
  GRAPEVINE_CHECK(!pass_.running());
  script::WriteWeights(store_, weights_);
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
