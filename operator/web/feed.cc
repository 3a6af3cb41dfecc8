#include "operator/web/feed.h"

#include <algorithm>

#include "base/json_dump.h"
#include "fmt/format.h"
#include "operator/web/merge_patch.h"

namespace grapevine::web {
namespace {

constexpr int kMostShare = 20;  // of the thread's time, 1 / kMostShare is spent on reading

}  // namespace

std::string Feed::Next(Seen& seen, Time now) {
  if (now >= read_again_at_) Read(now);
  if (seen.number == number_) {
    if (now - seen.at < kQuiet) return "";
    seen.at = now;
    return ":\n\n";
  }
  const bool follows = seen.number > 0 && seen.number + 1 == number_;
  seen = {.number = number_, .at = now};
  if (follows) return fmt::format("event: patch\ndata: {}\n\n", patch_);
  nlohmann::json all = state_;
  all.update(more_());
  return fmt::format("retry: 1000\nevent: state\ndata: {}\n\n", ToText(all));
}

void Feed::Read(Time now) {
  const auto began = std::chrono::steady_clock::now();
  nlohmann::json state = read_();
  const nlohmann::json patch = MergePatch(state_, state);
  if (!patch.empty() || number_ == 0) {
    patch_ = ToText(patch);
    state_ = std::move(state);
    ++number_;
  }
  const Duration took = std::chrono::steady_clock::now() - began;
  read_again_at_ = now + std::max<Duration>(kMinInterval, kMostShare * took);
}

std::string ToText(const nlohmann::json& value) { return DumpJson(value, {.ascii = true}); }

}  // namespace grapevine::web
