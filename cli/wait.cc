#include "cli/wait.h"

#include <cstdio>

#include "api/training_job.h"
#include "base/clock.h"
#include "base/program_exit.h"
#include "fmt/format.h"
#include "operator/assembly/exec_plugin.h"
#include "operator/kube/http_api_client.h"
#include "operator/kube/kubeconfig.h"
#include "operator/training_job/apply.h"

namespace grapevine::cli {
namespace {

using nlohmann::json;

constexpr timespec kLookAgain{.tv_sec = 1};

// The first condition that is true: they are listed by importance.
api::Condition Telling(const api::TrainingJobStatus& status) {
  for (const api::Condition& condition : status.conditions) {
    if (condition.status == "True") return condition;
  }
  return {.type = "Waiting", .message = "no operator has started it"};
}

std::string Describe(const api::TrainingJobStatus& status) {
  const api::Condition condition = Telling(status);
  std::string text = fmt::format("{}, {} %, {} members", condition.type, status.progress.percent,
                                 status.workers.members);
  if (!condition.message.empty()) text += fmt::format(": {}", condition.message);
  return text;
}

}  // namespace

int Wait(const WaitOptions& options, const sigset_t& signals) {
  const auto access =
      kube::FindAccess({.kubeconfig = options.kubeconfig, .context = options.context});
  if (!access.ok()) return Fail(access.status().message(), kBadInput);
  const std::string name_space =
      options.name_space.empty() ? access->name_space : options.name_space;
  const RealClock clock;
  kube::HttpApiClient client(*access, &clock, {.run_plugin = assembly::RunExecPlugin});
  const Time deadline = clock.Now() + Duration(std::chrono::seconds(options.seconds));
  std::string said;
  while (true) {
    const auto job = client.Get(training_job::kTrainingJobs, name_space, options.job);
    if (absl::IsNotFound(job.status())) {
      return Fail(fmt::format("no TrainingJob {} in namespace {}", options.job, name_space),
                  kFailure);
    }
    const auto status = job.ok() ? api::StatusFromJson(job->value("status", json::object()))
                                 : api::TrainingJobStatus();
    // If the API server is away, wait for it to come back.
    const std::string now = job.ok() ? Describe(status) : std::string(job.status().message());
    if (now != said) fmt::print("{}: {}\n", options.job, now);
    std::fflush(stdout);
    said = now;
    if (api::IsTrue(status.conditions, api::kSucceeded)) return 0;
    if (api::IsTrue(status.conditions, api::kFailed)) return kFailure;
    if (clock.Now() >= deadline) {
      return Fail(fmt::format("{} has not finished after {} s", options.job, options.seconds),
                  kFailure);
    }
    if (sigtimedwait(&signals, nullptr, &kLookAgain) > 0) return kStopped;
  }
}

}  // namespace grapevine::cli
