#include "cli/nodes/joined_run.h"

#include <chrono>
#include <cmath>
#include <filesystem>
#include <utility>

#include "absl/strings/escaping.h"
#include "api/validation.h"
#include "base/tcp_address.h"
#include "cli/files/run_folder.h"
#include "cli/local/gpus.h"
#include "cli/local/host.h"
#include "cli/local/probe_port.h"
#include "cli/nodes/fingerprints.h"
#include "fmt/format.h"
#include "operator/authority/authority_record.h"

namespace grapevine::nodes {
namespace {

namespace fs = std::filesystem;

constexpr Duration kCallTimeout = 10s;
constexpr Duration kConnectTimeout = 5s;

absl::Status InWords(const absl::Status& call, const std::string& address) {
  const std::string why(call.message());
  switch (call.code()) {
    case absl::StatusCode::kUnauthenticated:
      return absl::InvalidArgumentError(
          fmt::format("--token: the run at {} has another token", address));
    case absl::StatusCode::kFailedPrecondition:
      return absl::InvalidArgumentError("the run refuses this machine: " + why);
    case absl::StatusCode::kUnimplemented:
      return absl::InvalidArgumentError(fmt::format("{} is not a run with --listen", address));
    default:
      return absl::UnavailableError(fmt::format("no run answers at {}: {}", address, why));
  }
}

absl::Status CheckPort(const std::string& address) {
  const int port = std::stoi(address.substr(address.rfind(':') + 1));
  absl::Status status = TryToConnect(HostIn(address), port, kConnectTimeout);
  if (status.ok()) return status;
  return absl::UnavailableError(
      fmt::format("cannot connect to {}: {}; {}", address, std::string(status.message()),
                  absl::IsDeadlineExceeded(status)
                      ? "the machine is off, or a firewall or router drops connections to this port"
                      : "check the address, and that grapevine run --listen runs there"));
}

absl::Status CheckGreeting(const machine::v1::Greeting& greeting,
                           const JoinCredentials& credentials) {
  if (greeting.release() != GRAPEVINE_VERSION) {
    return absl::InvalidArgumentError(
        fmt::format("the run has grapevine {:.20}, this machine has {}; install the same release",
                    absl::CHexEscape(greeting.release()), GRAPEVINE_VERSION));
  }
  if (!IsTokenOf(credentials.token, greeting.authority())) {
    return InWords(absl::UnauthenticatedError(""), credentials.address);
  }
  const double now = ToSeconds(std::chrono::system_clock::now().time_since_epoch());
  const double ahead = now - static_cast<double>(greeting.unix_seconds());
  if (std::abs(ahead) < ToSeconds(authority::kBackdated)) return absl::OkStatus();
  return absl::InvalidArgumentError(fmt::format(
      "this machine's clock is {:.0f} s {} the run's; certificates allow {} s, so set both clocks",
      std::abs(ahead), ahead > 0 ? "ahead of" : "behind", authority::kBackdated / 1s));
}

// --dataset-path, or else the run's folder of data, relative to the working folder if it exists
// there.
std::string DatasetFolder(const std::string& of_run, const machine::v1::Description& run,
                          const JoinOptions& options) {
  std::error_code ignored;
  if (!options.dataset_path.empty()) return fs::absolute(options.dataset_path, ignored);
  const fs::path here = WorkingFolder() / fs::path(of_run).lexically_relative(run.folder());
  return (fs::exists(here, ignored) ? here.lexically_normal() : fs::path(of_run));
}

absl::Status CheckFiles(const api::TrainingJobSpec& spec, const machine::v1::Description& run,
                        const JoinOptions& options, PodSetup& pods) {
  const std::string& of_run = spec.training.dataset.path;
  if (of_run.empty() && !options.dataset_path.empty()) {
    return absl::InvalidArgumentError("--dataset-path: the run's job names no folder of data");
  }
  if (spec.scripted) {
    absl::Status status = CheckProgramOf(spec.workers.pod_template);
    status.Update(CheckScript({run.script().begin(), run.script().end()}));
    return status;
  }
  if (of_run.empty()) return absl::OkStatus();
  const std::string folder = pods.variables["GRAPEVINE_DATASET"] =
      DatasetFolder(of_run, run, options);
  return CheckDataset({run.dataset().begin(), run.dataset().end()}, folder);
}

// Fills all of `joined` that does not depend on the run's answer to the offer.
absl::Status Fit(const machine::v1::Description& run, const JoinOptions& options,
                 JoinedRun& joined) {
  const auto job = api::TrainingJobFromJson(nlohmann::json::parse(run.job_json(), nullptr, false));
  if (!job.ok()) return job.status();
  const auto worker = FindWorker();
  if (!worker.ok()) return worker.status();
  joined.job = job->metadata.name;
  PodSetup& pods = joined.pods = {.worker = *worker,
                                  .other_worker = run.worker(),
                                  .scripted = job->spec.scripted,
                                  .gpus = OwnGpus(job->spec.scripted),
                                  .gpu_limit = options.gpus_per_worker};
  nlohmann::json pod_template = job->spec.workers.pod_template;
  if (pods.gpu_limit) {
    absl::Status status =
        CheckGpusPerWorker(*pods.gpu_limit, pods, pod_template, /*has_workers=*/true);
    if (!status.ok()) return status;
    local::SetGpuLimit(*pods.gpu_limit, pod_template);
  }
  pods.workers = options.workers.value_or(std::max(1, WorkersForGpus(pods, pod_template)));
  if (absl::Status status = CheckFiles(job->spec, run, options, pods); !status.ok()) return status;
  const auto peers =
      PeerAddress(run.loopback() ? "127.0.0.1" : "0.0.0.0", options.ports, pods.workers);
  if (!peers.ok()) return peers.status();
  pods.variables["GRAPEVINE_LISTEN"] = *peers;
  std::error_code ignored;
  const bool shared = fs::exists(run.mark(), ignored);
  joined.saves = shared || run.mark().empty();
  if (!joined.saves) pods.variables["GRAPEVINE_CHECKPOINTS"] = "none";
  auto logs = files::MakeLogFolder(
      shared ? job->spec.checkpoint.path : WorkingFolder() + "/checkpoints", job->metadata.uid);
  if (logs.ok()) joined.log_folder = *logs;
  return logs.status();
}

absl::Status MakeOffer(const machine::v1::Description& run, const std::string& address,
                       JoinedRun& joined) {
  const std::string& peers = joined.pods.variables["GRAPEVINE_LISTEN"];
  const auto probe = local::ProbePort::Open(peers);
  if (!probe.ok()) {
    return absl::InvalidArgumentError(fmt::format("--ports: cannot listen at {}: {}", peers,
                                                  std::string(probe.status().message())));
  }
  const auto slurm = OwnSlurmTask();
  machine::v1::Offer offer;
  offer.set_name(slurm && !slurm->node.empty() ? slurm->node : local::HostName());
  offer.set_saves(joined.saves);
  offer.set_places(joined.pods.workers);
  offer.set_probe_port((*probe)->port());
  offer.set_reaches_workers(
      run.probe_port() == 0 ||
      TryToConnect(HostIn(address), static_cast<int>(run.probe_port()), kConnectTimeout).ok());
  auto welcome = joined.client->Join(offer, kCallTimeout);
  if (!welcome.ok()) return InWords(welcome.status(), address);
  joined.welcome = *std::move(welcome);
  const std::string& host = joined.welcome.host();
  const bool is_first = host.starts_with("127.") || host == "::1";
  joined.pods.variables["GRAPEVINE_HUB"] = address;
  joined.pods.variables["GRAPEVINE_MACHINE"] = joined.welcome.name();
  joined.pods.variables["GRAPEVINE_ADVERTISE"] = !joined.welcome.reachable() ? "none"
                                                 : is_first                  ? "0.0.0.0"
                                                                             : host;
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<JoinedRun> JoinRun(const JoinCredentials& credentials, const JoinOptions& options) {
  const std::string& address = credentials.address;
  if (absl::Status status = CheckPort(address); !status.ok()) return status;
  const auto greeting = RunClient::Greet(address, kCallTimeout);
  if (!greeting.ok()) return InWords(greeting.status(), address);
  if (absl::Status status = CheckGreeting(*greeting, credentials); !status.ok()) return status;
  JoinedRun joined{
      .client = std::make_unique<RunClient>(address, greeting->authority(), credentials.token)};
  const auto run = joined.client->Describe(kCallTimeout);
  if (!run.ok()) return InWords(run.status(), address);
  if (absl::Status status = Fit(*run, options, joined); !status.ok()) return status;
  if (absl::Status status = MakeOffer(*run, address, joined); !status.ok()) return status;
  return joined;
}

bool AnotherHeadListens(const JoinCredentials& credentials) {
  const auto greeting = RunClient::Greet(credentials.address, 1s);
  return greeting.ok() && !IsTokenOf(credentials.token, greeting->authority());
}

}  // namespace grapevine::nodes
