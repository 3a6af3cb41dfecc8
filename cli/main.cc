// The program `grapevine`. `grapevine run` is the operator on this machine: the same reconciler and
// coordinator as in a cluster, with an API server in memory and child processes as pods.

#include <signal.h>

#include <algorithm>
#include <cstdio>
#include <string>
#include <utility>
#include <vector>

#include "CLI/CLI.hpp"
#include "base/log.h"
#include "base/open_files.h"
#include "base/program_exit.h"
#include "cli/nodes/join.h"
#include "cli/run/demo.h"
#include "cli/run/run.h"
#include "cli/wait.h"
#include "operator/assembly/operate.h"

namespace grapevine {
namespace {

constexpr char kPortsHelp[] = "where this machine's workers listen: 7071-7099; default: any ports";

CLI::App* AddRun(CLI::App& app, cli::RunOptions& options) {
  CLI::App* run =
      app.add_subcommand("run", "Train a job on this machine, its workers as processes.");
  run->add_option("job", options.job.file, "the job, a YAML file; not needed for a script");
  run->footer(
      "-- COMMAND ARGS...  runs a training script as each worker:\n"
      "  grapevine run --workers 4 -- python train.py");
  run->add_option("--dataset-path", options.job.dataset_path, "folder of the data set");
  run->add_option("--workers", options.job.workers,
                  "number of workers; widens the job's minimum and maximum to include it")
      ->check(CLI::Range(0, 1000));
  run->add_option(
         "--gpus-per-worker", options.gpus_per_worker,
         "GPUs of each worker of a script; default: one for each process that the command names")
      ->check(CLI::Range(1, 1000));
  run->add_option("--set", options.job.set, "set a field of the job's spec: training.epochs=3")
      ->take_all()
      ->allow_extra_args(false);
  run->add_option("--events", options.events, "30%:scale=6,50%:kill=1,20s:slow=1x10,1s:pause=1x20");
  run->add_option("--report", options.report, "write the outcome as JSON to this file");
  run->add_option("--resume", options.resume,
                  "continue from the checkpoint of the run with this uid");
  run->add_option("--metrics", options.metrics, "host:port of the page and the Prometheus metrics");
  run->add_option("--profile", options.profile,
                  "write what each worker does and when to a file in this folder, for "
                  "ui.perfetto.dev");
  CLI::Option* listen =
      run->add_option_function<std::string>(
             "--listen", [&options](const std::string& address) { options.listen = address; },
             "let other machines join at host:port or at a port; without a value: at a free port")
          ->expected(0, 1);
  run->add_option("--ports", options.ports, kPortsHelp)->needs(listen);
  return run;
}

// `--listen job.yaml` has no address.
void TakeJobFromListen(cli::RunOptions& options) {
  const std::string address = options.listen.value_or("");
  if (!options.job.file.empty() ||
      !(address.ends_with(".yaml") || address.ends_with(".yml") || address.ends_with(".json"))) {
    return;
  }
  options.job.file = address;
  options.listen = "";
}

CLI::App* AddJoin(CLI::App& app, nodes::JoinOptions& options) {
  CLI::App* join =
      app.add_subcommand("join", "Add this machine's workers to a run that has --listen.");
  join->add_option(
      "address", options.invitation.address,
      "host:port of the run; default: the one that this user has started in this folder");
  join->add_option("--token", options.invitation.token,
                   "as the run shows it; goes with the address");
  join->footer("The workers' command comes from the run. Start this in the folder of its script.");
  join->add_option("--workers", options.workers,
                   "default: as many as there are GPUs for, or else one")
      ->check(CLI::Range(1, 1000));
  join->add_option("--gpus-per-worker", options.gpus_per_worker,
                   "GPUs of each worker of a script on this machine; default: as in the run")
      ->check(CLI::Range(1, 1000));
  join->add_option("--dataset-path", options.dataset_path,
                   "folder of the data set on this machine");
  join->add_option("--ports", options.ports, kPortsHelp);
  return join;
}

// Removes "--" and what follows from the command line of `run` or `submit`, and returns it: a
// script's command, whose options are its own.
std::vector<std::string> TakeCommand(int& argc, char** argv) {
  const std::vector<std::string> all(argv, argv + argc);
  if (argc < 2 || (all[1] != "run" && all[1] != "submit")) return {};
  const auto dashes = std::ranges::find(all, "--");
  if (dashes == all.end()) return {};
  argc = static_cast<int>(dashes - all.begin());
  return {dashes + 1, all.end()};
}

CLI::App* AddDemo(CLI::App& app) {
  CLI::App* demo = app.add_subcommand(
      "demo",
      "Train handwritten digits with four workers, add two, kill one and slow one down.\n"
      "Takes the options of run.");
  return demo->prefix_command();
}

CLI::App* AddOperator(CLI::App& app, assembly::OperateOptions& options) {
  CLI::App* operate = app.add_subcommand("operator", "Run the TrainingJobs of a cluster.");
  operate->add_option("--kubeconfig", options.kubeconfig,
                      "how to reach the API server; default: $KUBECONFIG, the pod's service "
                      "account, ~/.kube/config");
  operate->add_option("--context", options.context, "of the kubeconfig; default: its current one");
  operate
      ->add_option("--namespace", options.name_spaces,
                   "only run the jobs of this namespace; can be repeated; default: all")
      ->take_all()
      ->allow_extra_args(false);
  operate->add_option("--topology", options.topology, "host:port that listens for workers")
      ->capture_default_str();
  operate->add_option("--topology-address", options.topology_address,
                      "host:port by which pods reach it; default: $POD_IP");
  operate
      ->add_option("--worker-image", options.worker_image, "image of pods whose template has none")
      ->capture_default_str();
  operate->add_option("--metrics", options.metrics, "host:port of the Prometheus metrics")
      ->capture_default_str();
  operate->add_option("--page", options.page, "serve a page to watch jobs on at that port")
      ->capture_default_str();
  operate->add_option("--health", options.health, "host:port of /healthz and /readyz")
      ->capture_default_str();
  operate->add_option("--leader-elect", options.leader_elect, "run jobs only while holding a Lease")
      ->capture_default_str();
  operate->add_option("--lease-namespace", options.lease_name_space,
                      "of the Lease and of the Secret with the certificate authority; default: "
                      "$POD_NAMESPACE, the kubeconfig's");
  operate->add_option("--threads", options.threads, "jobs that are reconciled at once")
      ->capture_default_str()
      ->check(CLI::Range(1, 64));
  return operate;
}

CLI::App* AddWait(CLI::App& app, cli::WaitOptions& options) {
  CLI::App* wait = app.add_subcommand("wait", "Wait until a TrainingJob of a cluster is over.");
  wait->add_option("job", options.job, "its name")->required();
  wait->add_option("--kubeconfig", options.kubeconfig, "as for grapevine operator");
  wait->add_option("--context", options.context, "of the kubeconfig; default: its current one");
  wait->add_option("--namespace", options.name_space,
                   "of the job; default: this pod's, or the kubeconfig's");
  wait->add_option("--seconds", options.seconds, "how long it may take")
      ->capture_default_str()
      ->check(CLI::Range(1, 1'000'000));
  return wait;
}

// The wheel's command `grapevine` runs `submit` in Python, without starting this program.
CLI::App* AddSubmit(CLI::App& app) {
  return app
      .add_subcommand("submit", "Train a job on a cluster; needs the command of the Python wheel.")
      ->prefix_command();
}

int ExplainSubmit() {
  std::fputs(
      "grapevine: submit is part of the Python package. Install that, and use its command "
      "grapevine:\n  ./dev wheel small && pip install build/wheel/small/*.whl\n",
      stderr);
  return kBadInput;
}

bool IsIgnored(int signal) {
  struct sigaction action {};
  return sigaction(signal, nullptr, &action) == 0 && action.sa_handler == SIG_IGN;
}

}  // namespace
}  // namespace grapevine

int main(int argc, char** argv) {
  using namespace grapevine;
  // A parent may ignore SIGCHLD, and its children inherit that: then no child's end can be seen.
  signal(SIGCHLD, SIG_DFL);
  // Blocked before there are other threads, so in every thread: the main thread waits for them.
  sigset_t signals;
  sigemptyset(&signals);
  for (const int signal : {SIGINT, SIGTERM}) sigaddset(&signals, signal);
  // Not if nohup has it ignored: a blocked signal would still arrive.
  if (!IsIgnored(SIGHUP)) sigaddset(&signals, SIGHUP);
  sigprocmask(SIG_BLOCK, &signals, nullptr);

  CLI::App app("Trains neural networks by gossip.", "grapevine");
  app.set_version_flag("--version", "grapevine " GRAPEVINE_VERSION);
  app.require_subcommand(1);
  cli::RunOptions run_options;
  assembly::OperateOptions operate_options;
  CLI::App* run = AddRun(app, run_options);
  nodes::JoinOptions join_options;
  CLI::App* join = AddJoin(app, join_options);
  CLI::App* demo = AddDemo(app);
  CLI::App* submit = AddSubmit(app);
  CLI::App* operate = AddOperator(app, operate_options);
  cli::WaitOptions wait_options;
  CLI::App* wait = AddWait(app, wait_options);
  run_options.job.command = TakeCommand(argc, argv);
  std::string format = "text";
  for (CLI::App* each : {run, operate}) {
    each->add_option("--log-format", format, "text or json")
        ->check(CLI::IsMember({"text", "json"}));
  }
  try {
    app.parse(argc, argv);
    if (demo->parsed()) {
      run_options.job.text = cli::kDemoJob;
      std::vector<std::string> arguments = cli::DemoArguments(demo->remaining());
      std::ranges::reverse(arguments);  // as parse expects them
      app.parse(std::move(arguments));
    }
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? 0 : kBadInput;
  }
  if (submit->parsed()) return ExplainSubmit();
  RaiseOpenFilesLimit();
  StartLog({.format = format == "json" ? LogFormat::kJson : LogFormat::kText,
            .level = operate->parsed() ? "info" : "warn"})
      .IgnoreError();
  if (join->parsed()) return nodes::Join(join_options, signals);
  TakeJobFromListen(run_options);
  if (wait->parsed()) return cli::Wait(wait_options, signals);
  return operate->parsed() ? assembly::Operate(operate_options, signals)
                           : cli::Run(run_options, signals);
}
