#include "cli/nodes/joined_run.h"

#include <chrono>
#include <cmath>
#include <filesystem>
#include <utility>

#include "absl/strings/escaping.h"
#include "base/host_name.h"
#include "base/printable.h"
#include "base/tcp_address.h"
#include "cli/files/run_folder.h"
#include "cli/local/gpus.h"
#include "cli/local/probe_port.h"
#include "cli/nodes/fingerprints.h"
#include "cli/nodes/listen_options.h"
#include "cli/nodes/message_checks.h"
#include "fmt/format.h"
#include "operator/authority/authority_record.h"

namespace grapevine::nodes {
namespace {

namespace fs = std::filesystem;

constexpr Duration kCallTimeout = 10s;
constexpr Duration kConnectTimeout = 5s;

absl::Status ExplainCallError(const absl::Status& call, const std::string& address) {
  const std::string why(call.message());
  switch (call.code()) {
    case absl::StatusCode::kUnauthenticated:
      return absl::InvalidArgumentError(
          fmt::format("the token is wrong for the head at {}", address));
    case absl::StatusCode::kFailedPrecondition:
      return absl::InvalidArgumentError("the head rejected this node: " + why);
    case absl::StatusCode::kUnimplemented:
      return absl::InvalidArgumentError(
          fmt::format("the server at {} is not a grapevine run --listen", address));
    default:
      return absl::UnavailableError(fmt::format("no head answers at {}: {}", address, why));
  }
}

absl::Status CheckPort(const std::string& address) {
  const int port = std::stoi(address.substr(address.rfind(':') + 1));
  absl::Status status = TryToConnect(HostIn(address), port, kConnectTimeout);
  if (status.ok()) return status;
  return absl::UnavailableError(
      fmt::format("cannot connect to {}: {}; {}", address, std::string(status.message()),
                  absl::IsDeadlineExceeded(status)
                      ? "the head is down, or a firewall or router drops connections to this port"
                      : "check the address, and that grapevine run --listen is running there"));
}

absl::Status CheckGreeting(const machine::v1::Greeting& greeting,
                           const JoinCredentials& credentials) {
  if (greeting.release() != GRAPEVINE_VERSION) {
    return absl::InvalidArgumentError(
        fmt::format("this node must have the same release as the head, grapevine {:.20}, got {}",
                    absl::CHexEscape(greeting.release()), GRAPEVINE_VERSION));
  }
  if (!IsTokenOf(credentials.token, greeting.authority())) {
    return ExplainCallError(absl::UnauthenticatedError(""), credentials.address);
  }
  const double now = ToSeconds(std::chrono::system_clock::now().time_since_epoch());
  const double ahead = now - static_cast<double>(greeting.unix_seconds());
  if (std::abs(ahead) < ToSeconds(authority::kBackdated)) return absl::OkStatus();
  return absl::InvalidArgumentError(
      fmt::format("this node's clock is {:.0f} s {} the head's; certificates require a difference "
                  "of less than {} s, so synchronize the clocks",
                  std::abs(ahead), ahead > 0 ? "ahead of" : "behind", authority::kBackdated / 1s));
}

// --dataset-path, or else the head's folder of data, relative to the working folder if it exists
// there.
std::string DatasetFolder(const std::string& of_head, const machine::v1::Description& run,
                          const JoinOptions& options) {
  std::error_code ignored;
  if (!options.dataset_path.empty()) return fs::absolute(options.dataset_path, ignored);
  const fs::path here = WorkingFolder() / fs::path(of_head).lexically_relative(run.folder());
  return (fs::exists(here, ignored) ? here.lexically_normal() : fs::path(of_head));
}

absl::Status CheckFiles(const api::TrainingJobSpec& spec, const machine::v1::Description& run,
                        const JoinOptions& options, PodSetup& pods) {
  const std::string& of_head = spec.training.dataset.path;
  if (of_head.empty() && !options.dataset_path.empty()) {
    return absl::InvalidArgumentError(
        "--dataset-path cannot be used: the job has no spec.training.dataset.path");
  }
  if (spec.scripted) {
    absl::Status status = CheckProgramOf(spec.workers.pod_template);
    status.Update(CheckScript({run.script().begin(), run.script().end()}));
    return status;
  }
  if (of_head.empty()) return absl::OkStatus();
  const std::string folder = pods.variables["GRAPEVINE_DATASET"] =
      DatasetFolder(of_head, run, options);
  return CheckDataset({run.dataset().begin(), run.dataset().end()}, folder);
}

// Fills all of `joined` that does not depend on the head's answer to the offer.
absl::Status SetUpNode(const machine::v1::Description& run, const JoinOptions& options,
                       JoinedRun& joined) {
  const auto job = ReadDescribedJob(run);
  if (!job.ok()) return job.status();
  const auto worker = FindWorker();
  if (!worker.ok()) return worker.status();
  joined.job = job->metadata.name;
  PodSetup& pods = joined.pods = {.worker = *worker,
                                  .other_worker = run.worker(),
                                  .scripted = job->spec.scripted,
                                  .task = options.task,
                                  .gpus = OwnGpus(options.task, job->spec.scripted),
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
  auto folder = files::RunFolder::Create(
      shared ? job->spec.checkpoint.path : WorkingFolder() + "/checkpoints", job->metadata.uid);
  // The working folder may be read-only. It would only get the logs.
  if (!folder.ok() && !shared) folder = files::RunFolder::Create("", job->metadata.uid);
  if (!folder.ok()) return folder.status();
  joined.folder = *folder;
  pods.variables["GRAPEVINE_JOB_FOLDER"] = folder->path();
  return absl::OkStatus();
}

absl::Status MakeOffer(const machine::v1::Description& run, const std::string& address,
                       JoinedRun& joined) {
  const std::string& peers = joined.pods.variables["GRAPEVINE_LISTEN"];
  const auto probe = local::ProbePort::Open(peers);
  if (!probe.ok()) {
    return absl::InvalidArgumentError(fmt::format("--ports: cannot listen on {}: {}", peers,
                                                  std::string(probe.status().message())));
  }
  const std::string& node = joined.pods.task.node;
  machine::v1::Offer offer;
  offer.set_name(node.empty() ? HostName() : node);
  offer.set_saves(joined.saves);
  offer.set_places(joined.pods.workers);
  offer.set_probe_port((*probe)->port());
  offer.set_reaches_workers(
      run.probe_port() == 0 ||
      TryToConnect(HostIn(address), static_cast<int>(run.probe_port()), kConnectTimeout).ok());
  auto welcome = joined.client->Join(offer, kCallTimeout);
  if (!welcome.ok()) return ExplainCallError(welcome.status(), address);
  if (absl::Status status = CheckWelcome(*welcome); !status.ok()) return status;
  joined.welcome = *std::move(welcome);
  const std::string& host = joined.welcome.host();
  const bool is_on_head = host.starts_with("127.") || host == "::1";
  joined.pods.variables["GRAPEVINE_HUB"] = address;
  joined.pods.variables["GRAPEVINE_MACHINE"] = joined.welcome.name();
  joined.pods.variables["GRAPEVINE_ADVERTISE"] = !joined.welcome.reachable() ? "none"
                                                 : is_on_head                ? "0.0.0.0"
                                                                             : host;
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<JoinedRun> JoinRun(const JoinCredentials& credentials, const JoinOptions& options) {
  const std::string& address = credentials.address;
  if (absl::Status status = CheckPort(address); !status.ok()) return status;
  const auto greeting = RunClient::Greet(address, kCallTimeout);
  if (!greeting.ok()) return ExplainCallError(greeting.status(), address);
  if (absl::Status status = CheckGreeting(*greeting, credentials); !status.ok()) return status;
  JoinedRun joined{
      .client = std::make_unique<RunClient>(address, greeting->authority(), credentials.token)};
  const auto run = joined.client->Describe(kCallTimeout);
  if (!run.ok()) return ExplainCallError(run.status(), address);
  if (const absl::Status status = SetUpNode(*run, options, joined); !status.ok()) {
    return absl::Status(status.code(), Printable(std::string(status.message())));  // quotes `run`
  }
  if (absl::Status status = MakeOffer(*run, address, joined); !status.ok()) return status;
  return joined;
}

absl::Status CheckHeadAnswers(const JoinCredentials& credentials) {
  const std::string& address = credentials.address;
  if (absl::Status status = CheckPort(address); !status.ok()) return status;
  const auto greeting = RunClient::Greet(address, kCallTimeout);
  if (!greeting.ok()) return ExplainCallError(greeting.status(), address);
  if (IsTokenOf(credentials.token, greeting->authority())) return absl::OkStatus();
  return absl::UnavailableError(
      fmt::format("the head is gone: another job now listens on its address, {}", address));
}

bool AnotherHeadListens(const JoinCredentials& credentials) {
  const auto greeting = RunClient::Greet(credentials.address, 1s);
  return greeting.ok() && !IsTokenOf(credentials.token, greeting->authority());
}

}  // namespace grapevine::nodes
