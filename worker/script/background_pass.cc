#include "worker/script/background_pass.h"

#include <utility>

#include "base/check.h"

namespace grapevine::script {

BackgroundPass::BackgroundPass(size_t elements, std::function<void()> on_done)
    : in_background_(elements >= kLeastElements), on_done_(std::move(on_done)) {}

void BackgroundPass::Start(std::function<void()> work, std::function<void()> then) {
  GRAPEVINE_CHECK(!running());
  if (!in_background_) {
    work();
    return then();
  }
  then_ = std::move(then);
  work_ = std::async(std::launch::async, [this, work = std::move(work)] {
    work();
    on_done_();
  });
}

void BackgroundPass::Finish() {
  if (!running()) return;
  work_.get();
  std::exchange(then_, nullptr)();
}

}  // namespace grapevine::script
