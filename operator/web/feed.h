#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "base/clock.h"
#include "nlohmann/json.hpp"

namespace grapevine::web {

// A state that several browsers follow as server-sent events. The event `state` has all of it, the
// event `patch` what changed since the last one, as an RFC 7396 merge patch. The state is read at
// most every kMinInterval, once for all who follow it, and less often if that takes long; never
// while nobody does. Thread-compatible.
class Feed {
 public:
  static constexpr Duration kMinInterval = 200ms;
  static constexpr Duration kQuiet = 15s;  // then a comment is sent: a dead connection shows

  // `read` returns the state now. `more` is added to the event `state` only: what a browser can
  // continue by itself.
  Feed(std::function<nlohmann::json()> read, std::function<nlohmann::json()> more)
      : read_(std::move(read)), more_(std::move(more)) {}

  // What one browser has seen.
  struct Seen {
    uint64_t number = 0;
    Time at{};
  };
  // The event that it needs next; empty if nothing has changed.
  std::string Next(Seen& seen, Time now);
  const nlohmann::json& state() const { return state_; }  // as of the last Next

 private:
  void Read(Time now);

  const std::function<nlohmann::json()> read_;
  const std::function<nlohmann::json()> more_;
  nlohmann::json state_ = nlohmann::json::object();
  std::string patch_;    // the last one
  uint64_t number_ = 0;  // of the state; grows with each change
  Time read_again_at_{};
};

// UTF-8 always: what is not is replaced, since texts come from users.
std::string ToText(const nlohmann::json& value);

}  // namespace grapevine::web
