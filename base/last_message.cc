#include "base/last_message.h"

#include <algorithm>
#include <mutex>
#include <utility>

#include "spdlog/sinks/base_sink.h"
#include "spdlog/spdlog.h"

namespace grapevine {
namespace {

// Thread-safe.
class LastMessage final : public spdlog::sinks::base_sink<std::mutex> {
 public:
  LastMessage(std::span<char> memory, std::shared_ptr<const void> owner)
      : memory_(memory), owner_(std::move(owner)) {}

 private:
  void sink_it_(const spdlog::details::log_msg& event) override {
    const size_t length = std::min(event.payload.size(), memory_.size() - 1);
    std::replace_copy(event.payload.data(), event.payload.data() + length, memory_.begin(), '\n',
                      ' ');
    memory_[length] = '\0';
  }
  void flush_() override {}

  const std::span<char> memory_;
  const std::shared_ptr<const void> owner_;
};

}  // namespace

void KeepLastMessage(std::span<char> memory, std::shared_ptr<const void> owner) {
  spdlog::default_logger()->sinks().push_back(
      std::make_shared<LastMessage>(memory, std::move(owner)));
}

}  // namespace grapevine
