#include "cli/faults/fault_plan.h"

#include <optional>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "base/text.h"
#include "fmt/format.h"

namespace grapevine::faults {
namespace {

constexpr int kMaxWorkers = 1000;
constexpr double kMaxSlowdown = 1000;
constexpr double kMaxSeconds = 7 * 24 * 3600;

template <typename T>
std::optional<T> ParseWithin(absl::string_view text, T low, T high) {
  const std::optional<T> value = ParseNumber<T>({text.data(), text.size()});
  return value >= low && value <= high ? value : std::nullopt;
}

std::optional<Trigger> ParseTrigger(absl::string_view text) {
  if (absl::ConsumeSuffix(&text, "%")) {
    const auto percent = ParseWithin<double>(text, 0, 100);
    if (!percent) return std::nullopt;
    return Trigger{.kind = Trigger::Kind::kFraction, .fraction = *percent / 100};
  }
  if (absl::ConsumeSuffix(&text, "s")) {
    const auto seconds = ParseWithin<double>(text, 0, kMaxSeconds);
    if (!seconds) return std::nullopt;
    return Trigger{.kind = Trigger::Kind::kElapsed, .elapsed = FromSeconds(*seconds)};
  }
  return std::nullopt;
}

std::optional<Action> ParseCountTimes(Action::Kind kind, absl::string_view text, double low,
                                      double high) {
  const std::vector<absl::string_view> halves = absl::StrSplit(text, 'x');
  if (halves.size() != 2) return std::nullopt;
  const auto workers = ParseWithin(halves[0], 1, kMaxWorkers);
  const auto amount = ParseWithin<double>(halves[1], low, high);
  if (!workers || !amount) return std::nullopt;
  return Action{.kind = kind, .workers = *workers, .amount = *amount};
}

std::optional<Action> ParseAction(absl::string_view text) {
  if (absl::ConsumePrefix(&text, "scale=")) {
    const auto workers = ParseWithin(text, 1, kMaxWorkers);
    if (!workers) return std::nullopt;
    return Action{.kind = Action::Kind::kScale, .workers = *workers};
  }
  if (absl::ConsumePrefix(&text, "kill=")) {
    const auto workers = ParseWithin(text, 1, kMaxWorkers);
    if (!workers) return std::nullopt;
    return Action{.kind = Action::Kind::kKill, .workers = *workers};
  }
  if (absl::ConsumePrefix(&text, "slow=")) {
    return ParseCountTimes(Action::Kind::kSlow, text, 1, kMaxSlowdown);
  }
  if (absl::ConsumePrefix(&text, "pause=")) {
    return ParseCountTimes(Action::Kind::kPause, text, 0, kMaxSeconds);
  }
  return std::nullopt;
}

}  // namespace

std::string Action::Text() const {
  switch (kind) {
    case Kind::kScale:
      return fmt::format("scale={}", workers);
    case Kind::kKill:
      return fmt::format("kill={}", workers);
    case Kind::kSlow:
      return fmt::format("slow={}x{:g}", workers, amount);
    case Kind::kPause:
      return fmt::format("pause={}x{:g}", workers, amount);
  }
  return "";
}

absl::StatusOr<std::vector<Fault>> ParseFaults(std::string_view text) {
  std::vector<Fault> faults;
  std::vector<std::string> wrong;
  // The distribution's Abseil has its own string_view type.
  const absl::string_view plan(text.data(), text.size());
  if (absl::StripAsciiWhitespace(plan).empty()) return faults;
  for (absl::string_view entry : absl::StrSplit(plan, ',')) {
    entry = absl::StripAsciiWhitespace(entry);
    const size_t colon = entry.find(':');
    std::optional<Trigger> trigger;
    std::optional<Action> action;
    if (colon != absl::string_view::npos) {
      trigger = ParseTrigger(entry.substr(0, colon));
      action = ParseAction(entry.substr(colon + 1));
    }
    if (trigger && action) {
      faults.push_back({*trigger, *action, std::string(entry)});
    } else {
      wrong.push_back(absl::StrCat("'", entry, "'"));
    }
  }
  if (!wrong.empty()) {
    return absl::InvalidArgumentError(
        fmt::format("each entry of --events must be WHEN:scale=N, WHEN:kill=N, WHEN:slow=NxF or "
                    "WHEN:pause=NxSECONDS, got {0}\n"
                    "WHEN is a time from 0s to {3:.0f}s or a progress from 0% to 100%; "
                    "N from 1 to {1}, F from 1 to {2:g}, SECONDS from 0 to {3:.0f}",
                    absl::StrJoin(wrong, ", "), kMaxWorkers, kMaxSlowdown, kMaxSeconds));
  }
  return faults;
}

}  // namespace grapevine::faults
