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

bool SharedBuffer::Request() {
  if (state_ != State::kWithScript) return false;
  state_ = State::kRequested;
  return true;
}

void SharedBuffer::Receive() {
  if (!owned()) state_ = State::kReceived;
}

void SharedBuffer::Release() {
  GRAPEVINE_CHECK(!busy());
  if (owned()) state_ = State::kWithScript;
}

void SharedBuffer::Merge(int64_t steps, std::function<bool(const UpdateNorms&)> accepts,
                         std::function<void()> then) {
  GRAPEVINE_CHECK(state_ == State::kReceived);
  update_ = {.steps = steps};
  StartPass(
      State::kMerging,
      [this, accepts = std::move(accepts)] {
        update_.discarded = !accepts(MeasureUpdate(store_, weights_, trained_));
        if (!update_.discarded) AddUpdate(store_, weights_);
      },
      std::move(then));
}

void SharedBuffer::AwaitExchanges() {
  GRAPEVINE_CHECK(state_ == State::kMerged);
  state_ = State::kAwaitsExchanges;
}

void SharedBuffer::EndWait() {
  if (state_ == State::kAwaitsExchanges) state_ = State::kMerged;
}

void SharedBuffer::WriteChanges(float lookahead, std::function<void()> then) {
  GRAPEVINE_CHECK(merged() && !busy());
  StartPass(
      State::kWritingChanges,
      [this, lookahead] { script::WriteChanges(store_, weights_, lookahead, trained_); },
      std::move(then));
}

void SharedBuffer::WriteWeights() {
  GRAPEVINE_CHECK(owned() && !busy());
  script::WriteWeights(store_, weights_);
}

void SharedBuffer::StartPass(State state, std::function<void()> work, std::function<void()> then) {
  state_ = state;
  pass_.Start(
      [this, work = std::move(work)] {
        const RealClock clock;
        const Time began = clock.Now();
        const double cpu_before = ThreadCpuSeconds();
        work();
        update_.seconds += ToSeconds(clock.Now() - began);
        update_.cpu_seconds += ThreadCpuSeconds() - cpu_before;
      },
      [this, then = std::move(then)] {
        state_ = State::kMerged;
        then();
      });
}

}  // namespace grapevine::script
