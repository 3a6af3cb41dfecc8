#include "cli/console/stop_notice.h"

#include <string>

#include "base/text.h"
#include "fmt/format.h"

namespace grapevine::console {
namespace {

std::string Awaited(const coordinator::JobStats& stats) {
  int alive = 0;
  std::string last;
  std::string chief = "a worker";
  for (const coordinator::MemberStats& member : stats.members) {
    if (!member.alive) continue;
    ++alive;
    last = "worker " + member.pod;
    if (member.id == stats.chief) chief = last;
  }
  if (stats.result) return "the script to exit";
  if (stats.stage == coordinator::Stage::kFinalizing) {
    return chief + " to finish its step, evaluate the model and save it";
  }
  if (alive == 0) return "the workers to exit";
  if (alive == 1) return last + " to finish the current step";
  return Counted(alive, "worker") + " to finish the current step and the final average";
}

}  // namespace

std::optional<output::Message> StopNotice::Tick(const coordinator::JobStats& stats, Time now) {
  if (!due_) due_ = now + kFirstAfter;
  if (now < *due_) return std::nullopt;
  due_ = now + kPeriod;
  return output::Info(fmt::format(
      "still stopping: waiting for {}; a second Ctrl-C ends the run at once{}", Awaited(stats),
      stats.final_checkpoint.empty() ? ", without a final checkpoint" : ""));
}

}  // namespace grapevine::console
