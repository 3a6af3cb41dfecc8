#pragma once

#include <cstddef>
#include <functional>
#include <future>

namespace grapevine::script {

// Runs a pass over a large model on a thread of its own, so that the script's requests for batches
// are answered meanwhile. A pass over a small model is shorter than starting a thread, and runs at
// once.
//
// Lives on one thread.
class BackgroundPass {
 public:
  static constexpr size_t kLeastElements = 1 << 20;

  // `on_done` is called on the other thread after each pass that has run there. It has to get the
  // owner to call Finish.
  BackgroundPass(size_t elements, std::function<void()> on_done);

  bool running() const { return work_.valid(); }

  // `then` follows `work` on the owner's thread. REQUIRES: !running().
  void Start(std::function<void()> work, std::function<void()> then);
  // If a pass is running, waits for it and calls its `then`.
  void Finish();

 private:
  const bool in_background_;
  const std::function<void()> on_done_;
  std::function<void()> then_;
  std::future<void> work_;
};

}  // namespace grapevine::script
