#include "worker/assembly/work.h"

#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <memory>
#include <optional>
#include <thread>
#include <utility>

#include "api/leave_reason.h"
#include "base/last_message.h"
#include "fmt/format.h"
#include "worker/assembly/environment.h"
#include "worker/assembly/member_credentials.h"
#include "worker/assembly/worker.h"
#include "worker/control/topology_client.h"
#include "worker/metrics/profile.h"
#include "worker/metrics/worker_metrics.h"
#include "worker/script/script_link.h"
#include "worker/transport/grpc/grpc_transport.h"

namespace grapevine::worker {
namespace {

constexpr Duration kPartLimit = 15s;      // for a last exchange; with the next two, less than 30 s
constexpr Duration kLeaveLimit = 5s;      // for goodbye, then for the exchange under way
constexpr size_t kLongestMessage = 1024;  // of the log message that a script can quote
// Signals to the thread that waits:
constexpr int kSignalDone = SIGUSR1;        // the session is over
constexpr int kSignalScriptGone = SIGUSR2;  // the script has gone

int Fail(const absl::Status& status) {
  LogError("{}", std::string(status.message()));
  return status.code() == absl::StatusCode::kInvalidArgument ? 2 : 1;
}

// Memory where the script finds the last log message of this process if it dies. Null if the system
// has none.
std::shared_ptr<script::MappedFile> ShareLastMessage() {
  auto memory = script::MappedFile::Make(kLongestMessage);
  if (memory) {
    KeepLastMessage({reinterpret_cast<char*>(memory->bytes().data()), kLongestMessage}, memory);
  }
  return memory;
}

// What the script makes of it: an exception for the first two, else its exit status.
const char* HowStopped(const Worker& worker, const script::ScriptLink& script) {
  if (worker.failed()) return "failed";
  if (worker.refused()) return "refused";
  // The job judges such a script by its exit status.
  if (script.farewell().reason == api::kScriptCalledLeave) return "over";
  const std::string& reason = worker.stop_reason();
  if (reason == api::kJobSucceeded || reason == api::kNoNewWorkers) return "over";
  return reason == api::kJobFailed || reason == api::kJobStops ? "interrupted" : "removed";
}

// Tells the script that there will be no more answers. `how`: see HowStopped.
void Dismiss(script::ScriptLink& script, const char* how, const std::string& reason) {
  script.Send({{"kind", "stopped"}, {"how", how}, {"reason", reason}});
}

// The messages between a script and its sidecar differ between releases.
absl::Status CheckRelease(const WorkOptions& options) {
  if (options.script_socket < 0 || options.package_release == options.release)
    return absl::OkStatus();
  return absl::InvalidArgumentError(
      fmt::format("grapevine-worker is of release {}, but the Python package of {}; install the "
                  "same release for both, or set GRAPEVINE_WORKER to the package's own program",
                  options.release,
                  options.package_release.empty() ? "an earlier one" : options.package_release));
}

// The signals that end this process. If it has a script, those that a terminal or a kubelet sends
// to the script and its children are left to the script.
sigset_t EndingSignals(const sigset_t& signals, bool has_script) {
  if (!has_script) return signals;
  sigset_t own;
  sigemptyset(&own);
  sigaddset(&own, kSignalDone);
  sigaddset(&own, kSignalScriptGone);
  return own;
}

// True if `grapevine run` has got SIGTERM too, which may reach it a moment later. It then stops the
// job, and needs this worker for the final checkpoint. See also python/grapevine/_job/leaving.py.
bool WholeJobStops(const std::string& stop_file, const Clock& clock) {
  if (stop_file.empty()) return false;
  const Time deadline = clock.Now() + (std::getenv("SLURM_JOB_ID") != nullptr ? 2s : 100ms);
  for (;; std::this_thread::sleep_for(10ms)) {
    std::error_code error;
    if (std::filesystem::file_size(stop_file, error) > 0) return !error;
    if (clock.Now() >= deadline) return false;
  }
}

// Returns once the job does not need this worker for a checkpoint.
void Leave(const script::ScriptLink::Farewell& farewell, control::TopologyClient& client) {
  client.Post([farewell](control::Session& session) {
    farewell.can_save ? session.LeaveOnceSaved(farewell.reason, farewell.left)
                      : session.Leave(farewell.reason, farewell.left);
  });
  if (!farewell.can_save) return;
  sigset_t done;
  sigemptyset(&done);
  sigaddset(&done, kSignalDone);
  int signal = 0;
  sigwait(&done, &signal);
}

absl::StatusOr<int> WorkIn(const Environment& environment, const std::string& profile_path,
                           const LogOptions& log, script::ScriptLink* script,
                           const sigset_t& signals) {
  const RealClock clock;
  std::unique_ptr<metrics::Profile> profile;
  if (!profile_path.empty()) {
    auto opened = metrics::Profile::Open(profile_path, environment.pod);
    if (!opened.ok()) return opened.status();
    profile = *std::move(opened);
  }
  auto credentials = MemberCredentials::Make(environment.token, environment.trusted);
  if (!credentials.ok()) return credentials.status();
  transport::GrpcOptions peers{.listen = environment.listen,
                               .advertised_host = environment.advertise};
  control::TopologyClientOptions coordinator{
      .coordinator_address = environment.coordinator,
      .session = {.name_space = environment.name_space,
                  .job = environment.job,
                  .pod = environment.pod,
                  .pod_uid = environment.pod_uid,
                  .lacks_checkpoints = environment.lacks_checkpoints}};
  if (!environment.trusted.empty()) {
    coordinator.trusted = [&credentials] { return (*credentials)->identity()->trusted; };
  }
  if (!environment.token.empty()) {
    coordinator.session.prove = [&credentials] { return (*credentials)->Prove(); };
    peers.identity = [&credentials] { return (*credentials)->identity(); };
    peers.name_space = environment.name_space;
  }
  auto transport = transport::GrpcTransport::Create(peers);
  if (!transport.ok()) return transport.status();
  if (!environment.dials_only) coordinator.session.address = (*transport)->address();
  Worker worker({.threads = environment.threads,
                 .gpu = environment.gpu,
                 .dataset = environment.dataset,
                 .joined = environment.joined,
                 .lacks_checkpoints = environment.lacks_checkpoints,
                 .log = log,
                 .on_stopped = [] { kill(getpid(), kSignalDone); },
                 .credentials = environment.token.empty() ? nullptr : credentials->get(),
                 .profile = profile.get(),
                 .script = script},
                **transport, clock);
  const auto metrics =
      metrics::WorkerMetrics::Serve(environment.metrics, [&worker] { return worker.Counts(); });
  if (!metrics.ok()) return metrics.status();
  control::TopologyClient client(coordinator, worker, clock);
  worker.SetClient(&client);
  LogInfo("advertising the address {}, metrics on port {}, coordinator at {}",
          (*transport)->address(), (*metrics)->port(), environment.coordinator);
  client.Start();
  int signal = 0;
  const sigset_t ending = EndingSignals(signals, script != nullptr);
  do {
    sigwait(&ending, &signal);
  } while (signal == SIGTERM && WholeJobStops(environment.stop_file, clock));
  if (script == nullptr ? signal != kSignalDone
                        : signal == kSignalScriptGone && script->farewell().left) {
    worker.Part(clock.Now() + kPartLimit);
  }
  // Before the leases are handed back, since a member without a lease exchanges back to back.
  worker.WindDown();
  if (signal != kSignalDone) {
    Leave(script != nullptr
              ? script->farewell()
              : script::ScriptLink::Farewell{.can_save = true, .reason = "asked to end"},
          client);
  }
  client.Stop(clock.Now() + kLeaveLimit);
  if (script != nullptr) Dismiss(*script, HowStopped(worker, *script), worker.stop_reason());
  worker.Shutdown(clock.Now() + kLeaveLimit);
  return worker.refused() ? 1 : 0;
}

}  // namespace

sigset_t BlockSignals() {
  sigset_t signals;
  sigemptyset(&signals);
  for (const int signal : {SIGTERM, SIGINT, kSignalDone, kSignalScriptGone}) {
    sigaddset(&signals, signal);
  }
  sigprocmask(SIG_BLOCK, &signals, nullptr);
  return signals;
}

int Work(const WorkOptions& options, const sigset_t& signals) {
  const absl::Status release = CheckRelease(options);
  const absl::StatusOr<Environment> environment = release.ok() ? ReadEnvironment() : release;
  LogOptions log{.format = options.log_format};
  if (environment.ok()) log.job = environment->name_space + "/" + environment->job;
  StartLog(log).IgnoreError();
  std::optional<script::ScriptLink> script;
  if (options.script_socket >= 0) {
    const auto last_message = ShareLastMessage();  // before the link's thread logs
    script.emplace(options.script_socket, [] { kill(getpid(), kSignalScriptGone); });
    if (last_message) script->Send({{"kind", "log"}}, last_message);
  }
  const absl::StatusOr<int> exit = environment.ok() ? WorkIn(*environment, options.profile, log,
                                                             script ? &*script : nullptr, signals)
                                                    : environment.status();
  if (exit.ok()) return *exit;
  if (script) Dismiss(*script, "failed", std::string(exit.status().message()));
  return Fail(exit.status());
}

}  // namespace grapevine::worker
