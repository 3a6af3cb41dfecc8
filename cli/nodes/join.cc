#include "cli/nodes/join.h"

#include <cstdio>
#include <ctime>
#include <utility>
#include <vector>

#include "base/program_exit.h"
#include "base/run_to_end.h"
#include "base/text.h"
#include "cli/local/api_server.h"
#include "cli/local/memory_file.h"
#include "cli/local/process_kubelet.h"
#include "cli/nodes/joined_run.h"
#include "cli/nodes/node_registry.h"
#include "cli/nodes/pod_mirror.h"
#include "fmt/format.h"
#include "operator/kube/https.h"

namespace grapevine::nodes {
namespace {

constexpr Duration kSyncEvery = 200ms;
constexpr Duration kSyncTimeout = 3s;
constexpr Duration kTellEvery = 30s;   // the run's progress
constexpr Duration kLookEvery = 2s;    // for a run that is away
constexpr Duration kAwaitStart = 60s;  // under Slurm, where the run may start after this job
constexpr Duration kAwaitReturn = NodeRegistry::kMaxOutage;
constexpr Duration kOwnEnd = 3s;  // for workers to end after the run has

// True unless Slurm says otherwise.
bool MayBePreempted(const SlurmTask& task) {
  const Ended shown = RunToEnd({.arguments = {"scontrol", "show", "job", task.job},
                                .environment = kube::InheritedEnvironment()},
                               kSyncTimeout);
  return shown.output.find("PreemptTime=None") == std::string::npos;
}

// One `grapevine join`. Lives on the main thread.
class Joiner {
 public:
  Joiner(JoinOptions options, const sigset_t& signals)
      : options_(std::move(options)), signals_(signals), credentials_(options_.credentials) {}

  int Run();

 private:
  // One membership in the run, during which this machine keeps its name and its pods.
  struct Stay {
    Stay(JoinedRun joined, const std::string& token, const Clock* clock);

    JoinedRun run;
    local::MemoryFile token_file;
    local::ApiServer server;
    PodMirror mirror{&server};
    local::ProcessKubelet kubelet;
    std::optional<Time> away_since;  // the run does not answer
    Time next_look{};
    Time next_progress{};
  };

  void Say(const std::string& text) const;
  std::optional<JoinCredentials> FindCredentials() const;
  absl::StatusOr<JoinedRun> Await(Duration timeout);
  void SayWelcome(const JoinedRun& run) const;
  int TakePart();
  // False if none came.
  bool AwaitSignal(Duration time);
  // These return the exit status, or kAgain to join again; nullopt: the stay goes on.
  std::optional<int> Tick(Stay& stay);
  std::optional<int> OnSilence(Stay& stay);
  int End(Stay& stay, const std::string& ending);
  static void SayGone(const Stay& stay);

  static constexpr int kAgain = -1;

  const JoinOptions options_;
  const sigset_t& signals_;
  const RealClock clock_;
  const Time started_ = clock_.Now();
  JoinCredentials credentials_;
  bool has_joined_ = false;
  std::vector<int> signals_seen_;
};

Joiner::Stay::Stay(JoinedRun joined, const std::string& token, const Clock* clock)
    : run(std::move(joined)),
      token_file(token),
      kubelet(&server, clock,
              {.node_name = run.welcome.name(),
               .log_directory = run.log_folder,
               .mount = [this](const nlohmann::json& pod, Command& command) {
                 Prepare(run.pods, pod, command);
                 return absl::OkStatus();
               }}) {
  run.pods.variables["GRAPEVINE_TOKEN"] = token_file.path();
  next_progress = clock->Now() + kTellEvery;
  kubelet.Start();
}

void Joiner::Say(const std::string& text) const {
  // Not fmt::print, which throws once the terminal is closed.
  std::fputs(fmt::format("{:6.1f}s  {}\n", ToSeconds(clock_.Now() - started_), text).c_str(),
             stdout);
  std::fflush(stdout);
}

std::optional<JoinCredentials> Joiner::FindCredentials() const {
  if (!options_.credentials.address.empty()) return options_.credentials;
  return ReadCredentials(CredentialsFileOf(options_.key.empty() ? WorkingFolder() : options_.key));
}

// Cancelled by a signal.
absl::StatusOr<JoinedRun> Joiner::Await(Duration timeout) {
  const Time deadline = clock_.Now() + timeout;
  for (bool first = true;; first = false) {
    absl::StatusOr<JoinedRun> run = absl::UnavailableError(fmt::format(
        "no run of this user listens in {}; on another machine, pass the address and --token that "
        "grapevine run --listen shows",
        WorkingFolder()));
    if (!options_.key.empty())
      run = absl::UnavailableError(
          "task 0 has not started the run, or this node does not share its home folder");
    const auto credentials = FindCredentials();
    if (credentials && (!has_joined_ || credentials->token == credentials_.token)) {
      credentials_ = *credentials;
      run = JoinRun(credentials_, options_);
    }
    if (!absl::IsUnavailable(run.status()) || clock_.Now() >= deadline) return run;
    if (first) Say("waiting for the run");
    if (AwaitSignal(kSyncEvery)) return absl::CancelledError("stopped");
  }
}

void Joiner::SayWelcome(const JoinedRun& run) const {
  Say(fmt::format("joined {} at {} as {}, with {}", run.job, credentials_.address,
                  run.welcome.name(), Counted(run.pods.workers, "worker")));
  Say(fmt::format("their output is in {}", run.log_folder));
  if (!run.saves) Say("this machine does not see the run's checkpoints, so its workers save none");
  if (run.welcome.reachable()) return;
  Say(
      fmt::format("the run cannot connect to this machine ({}), so its workers only dial out; to "
                  "change that, open the range of --ports in its firewall or router",
                  run.welcome.host()));
}

bool Joiner::AwaitSignal(Duration time) {
  const timespec limit{.tv_sec = time / 1s, .tv_nsec = (time % 1s).count()};
  const int signal = sigtimedwait(&signals_, nullptr, &limit);
  if (signal > 0) signals_seen_.push_back(signal);
  return signal > 0;
}

// Slurm requeues a preempted job only if that still runs at the end of its grace time. The tasks of
// a whole run do not wait for that: it would start again from nothing.
int Joiner::Run() {
  const int status = TakePart();
  const auto slurm = OwnSlurmTask();
  if (slurm && options_.key.empty() && signals_seen_ == std::vector{SIGTERM} &&
      MayBePreempted(*slurm)) {
    Say("waiting for Slurm to end this job, so that it is requeued");
    const Time deadline = clock_.Now() + kAwaitReturn;
    while (clock_.Now() < deadline && !AwaitSignal(1s)) continue;
  }
  return status;
}

int Joiner::TakePart() {
  int status = kAgain;
  for (Duration timeout = OwnSlurmTask() ? kAwaitStart : 0s; status == kAgain;
       timeout = kAwaitReturn) {
    absl::StatusOr<JoinedRun> run = Await(timeout);
    if (!run.ok()) return absl::IsCancelled(run.status()) ? kStopped : Fail(run.status());
    has_joined_ = true;
    SayWelcome(*run);
    Stay stay(*std::move(run), credentials_.token, &clock_);
    std::optional<int> end;
    while (!end) end = Tick(stay);
    status = *end;
  }
  return status;
}

std::optional<int> Joiner::Tick(Stay& stay) {
  const bool signalled = AwaitSignal(kSyncEvery);
  if (stay.mirror.leaving() && (signalled || stay.kubelet.Running().empty())) {
    stay.kubelet.Stop();
    SayGone(stay);
    Say("left the run");
    return kStopped;
  }
  if (signalled) {
    Say("leaving: the workers exchange a last time and hand their batches back");
    stay.mirror.Leave();
  }
  machine::v1::State state = stay.mirror.Report();
  state.set_key(stay.run.welcome.key());
  const auto orders = stay.run.client->Sync(state, kSyncTimeout);
  if (stay.mirror.leaving()) return std::nullopt;
  const std::string why(orders.status().message());
  if (absl::IsFailedPrecondition(orders.status())) {
    return Fail(absl::AbortedError(
        fmt::format("the run sends this machine away: {}\nlogs in {}", why, stay.run.log_folder)));
  }
  if (absl::IsNotFound(orders.status())) {
    Say(why + "; it joins again, with new workers");
    return kAgain;
  }
  if (!orders.ok()) return OnSilence(stay);
  if (std::exchange(stay.away_since, std::nullopt)) Say("the run is back");
  if (!orders->ending().empty()) return End(stay, orders->ending());
  for (const std::string& line : stay.mirror.Follow(*orders)) Say(line);
  if (clock_.Now() >= stay.next_progress) {
    stay.next_progress = clock_.Now() + kTellEvery;
    Say(orders->progress());
  }
  return std::nullopt;
}

std::optional<int> Joiner::OnSilence(Stay& stay) {
  const Time now = clock_.Now();
  if (!stay.away_since) {
    stay.away_since = now;
    Say("the run does not answer; the workers train on, and nothing is saved");
  }
  if (now < stay.next_look) return std::nullopt;
  stay.next_look = now + kLookEvery;
  const auto newest = FindCredentials();
  if (newest && newest->token == credentials_.token && newest->address != credentials_.address) {
    Say("the run has moved; this machine joins again, with new workers");
    return kAgain;
  }
  if (AnotherHeadListens(credentials_)) {
    return Fail(absl::AbortedError("the run is gone: another one has its address"));
  }
  // Nobody can resume a run within its step of Slurm.
  const bool worth_waiting = options_.key.empty() && !stay.kubelet.Running().empty();
  const Duration away = now - *stay.away_since;
  if (away < (worth_waiting ? kAwaitReturn : kAwaitStart)) return std::nullopt;
  return Fail(
      absl::AbortedError(fmt::format("the run is gone: it has not answered for {} s", away / 1s)));
}

int Joiner::End(Stay& stay, const std::string& ending) {
  const Time deadline = clock_.Now() + kOwnEnd;
  while (!stay.kubelet.Running().empty() && clock_.Now() < deadline) {
    if (AwaitSignal(10ms)) break;
  }
  SayGone(stay);
  Say(fmt::format("{} {}", stay.run.job, ending));
  return ending == "Succeeded" ? 0 : ending == "Stopped" ? kStopped : kFailure;
}

void Joiner::SayGone(const Stay& stay) {
  machine::v1::State state;
  state.set_key(stay.run.welcome.key());
  state.set_gone(true);
  stay.run.client->Sync(state, kSyncTimeout).IgnoreError();  // then it counts as lost
}

}  // namespace

int Join(const JoinOptions& options, const sigset_t& signals) {
  if (options.credentials != JoinCredentials()) {
    const absl::Status status = CheckCredentials(options.credentials);
    if (!status.ok()) return Fail(status);
  }
  return Joiner(options, signals).Run();
}

}  // namespace grapevine::nodes
