// The command line of `grapevine`. docs/reference/cli.md is generated from its help texts.

#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <map>
#include <memory>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

#include "CLI/CLI.hpp"
#include "api/field_reader.h"
#include "base/log.h"
#include "base/open_files.h"
#include "base/openssl_cleanup.h"
#include "base/printable.h"
#include "base/program_exit.h"
#include "base/resource_limits.h"
#include "base/standard_error.h"
#include "cli/commands/run_commands.h"
#include "cli/local/stop_signals.h"
#include "cli/nodes/join.h"
#include "cli/nodes/pod_setup.h"
#include "cli/output/output_queue.h"
#include "cli/run/demo.h"
#include "cli/run/resume.h"
#include "cli/run/run.h"
#include "cli/slurm/task.h"
#include "cli/wait.h"
#include "fmt/format.h"
#include "operator/assembly/operate.h"

namespace grapevine {
namespace {

constexpr char kPortsHelp[] =
    "FIRST-LAST: the TCP ports on which this node's workers listen, such as 7071-7099. The range "
    "must have at least two more ports than the node has workers. Default: any free ports.";
constexpr char kKubeconfigHelp[] =
    "The kubeconfig file. Default: $KUBECONFIG, then the pod's service account, then "
    "~/.kube/config.";
constexpr char kContextHelp[] = "The kubeconfig context. Default: the current context.";

constexpr char kRunHelp[] =
    "A run's name, at least four characters of its UID, or the path of its folder. FOLDER/NAME is "
    "a run that is not in ./checkpoints.";
constexpr char kLatestHelp[] = " Default: the run that was started last.";

constexpr char kRunFooter[] =
    R"(To train a script, put its command after --. Each worker runs that command:
  grapevine run --workers 4 -- python train.py

Actions for --events:
  scale=N          set the number of workers to N, within minReplicas and maxReplicas
  kill=N           send SIGKILL to N workers
  slow=NxF         make N workers F times slower
  pause=NxSECONDS  suspend N workers for that many seconds

Keys on a terminal:
  + adds a worker, - removes one, k kills one, s makes one 10 times slower, r restores their
  speed, q stops the job. Ctrl-C also stops the job, after a final average and a checkpoint. Press
  it twice to exit at once.

Exit status:
  0    the job succeeded
  1    the job failed, or an entry of --events never fired
  2    invalid input: an option, a field, a device, a data set, a model or a checkpoint
  130  the job was stopped)";

// Wraps the description of each option, so that the help fits into 100 columns.
class WrappingFormatter : public CLI::Formatter {
 public:
  std::string make_option_desc(const CLI::Option* option) const override {
    const size_t width = 100 - get_column_width();
    std::istringstream words(option->get_description());
    std::string text;
    std::string line;
    for (std::string word; words >> word;) {
      if (!line.empty() && line.size() + 1 + word.size() > width) {
        text += std::exchange(line, "") + "\n";
      }
      line += (line.empty() ? "" : " ") + word;
    }
    return text + line;
  }
};

void AddOutput(CLI::App& command, std::string& mode) {
  command
      .add_option(
          "--output", mode,
          "Which of this node's scripts have their output shown. chief: the chief, and the error "
          "of any worker that fails. all: every worker, with its name before each line. Without a "
          "terminal, the output goes to standard error. The log files have it in any case. "
          "Default: chief.")
      ->check(CLI::IsMember({"chief", "all", "none"}));
}

// An unset shell variable must not select the option's default.
std::string NotEmpty(const std::string& value) { return value.empty() ? "must not be empty" : ""; }

// For a message that may quote a run's record.
int FailPrintably(const absl::Status& status) {
  return Fail(absl::Status(status.code(), Printable(std::string(status.message()))));
}

// Those that `run` and `resume` have in common.
void AddRunOptions(CLI::App* run, cli::RunOptions& options) {
  run->add_option(
         "--name", options.name,
         "The run's name, by which other commands find it. Default: the name of the script "
         "or the job with a number, such as train-1.")
      ->check(NotEmpty);
  run->add_option("--dataset-path", options.job.dataset_path,
                  "The folder with the data set of a built-in model. Default: "
                  "spec.training.dataset.path.");
  run->add_option("--workers", options.job.workers,
                  "The number of workers on this node; 0 requires --listen. Widens minReplicas and "
                  "maxReplicas to include it. Default: spec.workers.replicas, or 1. With --listen "
                  "under Slurm: as many as the task has GPUs for.")
      ->check(CLI::Range(0, 1000));
  run->add_option("--gpus-per-worker", options.gpus_per_worker,
                  "The number of GPUs for each worker of a script, also on nodes that join. "
                  "Default: the template's nvidia.com/gpu limit or the number of processes that "
                  "torchrun or accelerate starts, whichever is larger, or 1.")
      ->check(CLI::Range(1, 1000));
  run->add_option("--set", options.job.set,
                  "FIELD=VALUE: set a field of the job's spec to a YAML value, such as "
                  "training.epochs=3. Can be repeated. Applied after the other options, "
                  "except --gpus-per-worker.")
      ->take_all()
      ->allow_extra_args(false);
  run->add_option("--events", options.events,
                  "WHEN:ACTION,...: scale the job or inject faults while it trains. WHEN is a time "
                  "since the start (20s) or the job's progress (50%). grapevine run --help lists "
                  "the actions, which "
                  "affect only this node's workers. Example: 30%:scale=6,50%:kill=1. Default: "
                  "none.");
  AddOutput(*run, options.output);
  run->add_option("--report", options.report,
                  "A file to which the job's result is written as JSON. Default: no report.");
  run->add_option("--metrics", options.metrics,
                  "HOST:PORT on which to serve the web UI and the Prometheus metrics. Default: a "
                  "free port on 127.0.0.1.");
  run->add_option("--profile", options.profile,
                  "A folder to which each worker writes a trace of its steps and exchanges, for "
                  "ui.perfetto.dev. Default: no traces.");
  CLI::Option* listen =
      run->add_option_function<std::string>(
             "--listen", [&options](const std::string& address) { options.listen = address; },
             "[HOST:]PORT: make this node the head, which other nodes connect to with grapevine "
             "join. Without a host, it listens on all addresses; without a value, on a free port. "
             "A script's job then needs --set script.worldSize=N, with the number of workers on "
             "all "
             "nodes, unless they are tasks of the same srun. Default: no other node can join.")
          ->expected(0, 1);
  run->add_option("--ports", options.ports, kPortsHelp)->needs(listen);
}

CLI::App* AddRun(CLI::App& app, cli::RunOptions& options) {
  CLI::App* run =
      app.add_subcommand("run",
                         "Train a job without Kubernetes, with a process for each worker.\n"
                         "With --listen, other nodes can add their workers.");
  run->footer(kRunFooter);
  run->add_option("job", options.job.file,
                  "A YAML file with one TrainingJob. Optional if a command follows --.");
  AddRunOptions(run, options);
  run->add_option("--resume", options.resume,
                  "The name or UID of a run in ./checkpoints or spec.checkpoint.path, to continue "
                  "from its checkpoint with only the options that are given here. grapevine resume "
                  "repeats the earlier ones. Default: start a new job.");
  run->add_option("--from", options.from,
                  "A run, or the path of one of its checkpoints, with whose model the new job "
                  "starts. Default: the weights that the script or the seed gives.")
      ->check(NotEmpty)
      ->excludes("--resume");
  run->add_option("--requeue-name", options.requeue_name,
                  "Any text that tells this run from others with the same command in one Slurm "
                  "job, so that each is resumed if the job is requeued. Default: --name.")
      ->check(NotEmpty);
  return run;
}

// The arguments of the commands for stored runs.
struct StoredRunOptions {
  std::string run;
  std::vector<std::string> runs;
  std::string folder = files::kDefaultCheckpointPath;
  std::string file;
  int workers = 0;
  bool json = false;
  bool follow = false;
  bool yes = false;
};

CLI::App* AddResume(CLI::App& app, std::string& run, cli::RunOptions& options) {
  CLI::App* resume = app.add_subcommand("resume", "Continue a run from its newest checkpoint.");
  resume->footer(
      "Repeats the run's command, job and options in the run's working folder, but not --events\n"
      "and --profile. Options that are given here, and a command after --, replace earlier ones.\n"
      "The keys and the exit status are those of grapevine run.");
  resume->add_option("run", run, std::string(kRunHelp) + kLatestHelp)->check(NotEmpty);
  AddRunOptions(resume, options);
  for (CLI::Option* option : resume->get_options()) {
    const std::string help = option->get_description();
    if (option->nonpositional()) option->description(help.substr(0, help.find(" Default:")));
  }
  return resume;
}

using Actions = std::map<CLI::App*, std::function<absl::Status()>>;

Actions AddRunCommands(CLI::App& app, StoredRunOptions& options) {
  constexpr char kJsonHelp[] = "Print JSON. Default: text.";
  Actions actions;
  const auto add = [&](const char* name, const char* help, std::function<absl::Status()> action) {
    return actions.emplace(app.add_subcommand(name, help), std::move(action)).first->first;
  };
  const auto add_run = [&](CLI::App* command, bool required) {
    command->add_option("run", options.run, std::string(kRunHelp) + (required ? "" : kLatestHelp))
        ->check(NotEmpty)
        ->required(required);
    return command;
  };
  CLI::App* list = add("list", "List runs with their state, progress and result.",
                       [&] { return commands::List(options.folder, options.json); });
  list->add_option("folder", options.folder, "The folder that has the runs' folders.")
      ->capture_default_str()
      ->check(NotEmpty);
  list->add_flag("--json", options.json, kJsonHelp);
  add_run(add("show", "Show a run's record and its checkpoints.",
              [&] { return commands::Show(options.run, options.json); }),
          false)
      ->add_flag("--json", options.json, kJsonHelp);
  add_run(add("logs", "Print the output of a run.",
              [&] { return commands::Logs(options.run, options.follow); }),
          false)
      ->add_flag("-f,--follow", options.follow,
                 "Keep printing until the run ends. Default: print what is there.");
  add_run(add("scale", "Change the number of workers of a running job.",
              [&] { return commands::Scale(options.run, options.workers); }),
          true)
      ->add_option("workers", options.workers, "The number of workers on the run's own node.")
      ->required()
      ->check(CLI::Range(1, 1000));
  add_run(add("stop", "Stop a running job with a checkpoint, and wait for that.",
              [&] { return commands::Stop(options.run); }),
          true);
  add_run(add("export", "Write only the model of a run's newest checkpoint to a file.",
              [&] {
                const absl::StatusOr<std::string> worker = nodes::FindWorker();
                return worker.ok() ? commands::Export(options.run, options.file, *worker)
                                   : worker.status();
              }),
          true)
      ->add_option("file", options.file,
                   "The file to write or replace. Its name ends in .safetensors.")
      ->required()
      ->check(NotEmpty);
  CLI::App* remove = add("delete", "Delete runs with their checkpoints and logs. Other files stay.",
                         [&] { return commands::Delete(options.runs, options.yes); });
  remove
      ->add_option("runs", options.runs,
                   "A run's whole name or UID, or the path of its folder, with a slash. "
                   "FOLDER/NAME is a run that is not in ./checkpoints.")
      ->required()
      ->check(NotEmpty);
  remove->add_flag("-y,--yes", options.yes, "Do not ask. Default: ask on the terminal.");
  return actions;
}

// These commands have nothing to finish, so a signal ends them at once.
int DoAction(const std::function<absl::Status()>& action, const sigset_t& signals) {
  sigprocmask(SIG_UNBLOCK, &signals, nullptr);
  const absl::Status status = action();
  return status.ok() ? 0 : FailPrintably(status);
}

// Empty unless `name` is given in the place of a subcommand, and is none.
std::string WrongSubcommand(CLI::App& app, const std::string& name) {
  std::vector<std::string> names;
  for (const CLI::App* command : app.get_subcommands({})) names.push_back(command->get_name());
  if (name.starts_with('-') || std::ranges::contains(names, name)) return "";
  const std::string nearest = api::Nearest(name, names);
  return fmt::format("{} is not a command{}\nThe commands are {}.", Printable(name),
                     nearest.empty() ? "" : fmt::format("; did you mean {}?", nearest),
                     fmt::join(names, ", "));
}

bool IsJobFile(const std::string& name) {
  return name.ends_with(".yaml") || name.ends_with(".yml") || name.ends_with(".json");
}

// In `--listen job.yaml`, the value is the job file and not an address.
void TakeJobFromListen(cli::RunOptions& options) {
  const std::string address = options.listen.value_or("");
  if (!options.job.file.empty() || !IsJobFile(address)) return;
  options.job.file = address;
  options.listen = "";
}

CLI::App* AddJoin(CLI::App& app, nodes::JoinOptions& options, std::string& output) {
  CLI::App* join = app.add_subcommand(
      "join", "Add this node's workers to a job started with grapevine run --listen.");
  join->footer(
      "The workers run the command that the head sends, so start this in the script's folder.\n"
      "Ctrl-C makes this node's workers leave the job. Press it twice to kill them.\n"
      "The exit status has the same meaning as for grapevine run.");
  CLI::Option* address = join->add_option(
      "address", options.credentials.address,
      "HOST:PORT of the head. Default: the head that you started in the same folder, "
      "if both nodes share your home folder.");
  CLI::Option* token =
      join->add_option("--token", options.credentials.token,
                       "The token that the head shows. Other users of this node can see it in the "
                       "process list, so prefer --token-file or the variable GRAPEVINE_JOIN_TOKEN. "
                       "An address requires one of the three.");
  CLI::Option* token_file = join->add_option("--token-file", options.token_file,
                                             "A file with the token, or a copy of the file that "
                                             "the head names, which has its address too.")
                                ->check(NotEmpty)
                                ->excludes(token);
  join->add_option("--run", options.run,
                   "The job to join, by its UID or by the id of its head's Slurm job. Both nodes "
                   "must share your home folder. Required if several heads run in this folder.")
      ->check(NotEmpty)
      ->excludes(address, token, token_file);
  join->add_option("--workers", options.workers,
                   "The number of workers on this node. Default: as many as it has GPUs for, or 1.")
      ->check(CLI::Range(1, 1000));
  join->add_option("--gpus-per-worker", options.gpus_per_worker,
                   "The number of GPUs for each worker of a script on this node. Default: the same "
                   "as on the head.")
      ->check(CLI::Range(1, 1000));
  join->add_option("--dataset-path", options.dataset_path,
                   "The folder with the data set of a built-in model on this node. Default: the "
                   "same path as on the head.");
  join->add_flag("--wait", options.wait,
                 "Wait without a time limit for a head that has not started yet. Default: fail at "
                 "once, or after a minute under Slurm.");
  join->add_option("--ports", options.ports, kPortsHelp);
  AddOutput(*join, output);
  return join;
}

// Removes the variable, so that workers and other child processes do not inherit it.
std::string TakeJoinToken() {
  const char* value = std::getenv("GRAPEVINE_JOIN_TOKEN");
  std::string token = value != nullptr ? value : "";
  unsetenv("GRAPEVINE_JOIN_TOKEN");
  return token;
}

// Removes "--" and what follows from the command line of `run`, `resume` or `submit`, and returns
// it: a script's command, whose options are its own.
std::vector<std::string> TakeCommand(int& argc, char** argv) {
  const std::vector<std::string> all(argv, argv + argc);
  if (argc < 2 || (all[1] != "run" && all[1] != "resume" && all[1] != "submit")) return {};
  const auto dashes = std::ranges::find(all, "--");
  if (dashes == all.end()) return {};
  argc = static_cast<int>(dashes - all.begin());
  return {dashes + 1, all.end()};
}

// In `grapevine run python train.py`, python is taken for the job file.
void HintAtDashes(const CLI::App& resume, const files::JobFileOptions& job) {
  if (resume.parsed()) {
    std::fputs("To change a script's arguments, put its whole command after --\n", stderr);
  }
  if (job.file.empty() || !job.command.empty() || IsJobFile(job.file)) return;
  std::fputs("To run a script, put -- before its command: grapevine run -- python train.py\n",
             stderr);
}

CLI::App* AddDemo(CLI::App& app) {
  CLI::App* demo = app.add_subcommand(
      "demo", "Train a small built-in model while workers join, fail and slow down.");
  demo->footer(
      "Trains on handwritten digits with four workers, then adds two, kills one and slows one "
      "down.\nTakes the options of grapevine run; --events replaces these three events.");
  return demo->prefix_command();
}

CLI::App* AddOperator(CLI::App& app, assembly::OperateOptions& options) {
  CLI::App* operate =
      app.add_subcommand("operator", "Run the Kubernetes operator, which manages TrainingJobs.");
  operate->add_option("--kubeconfig", options.kubeconfig, kKubeconfigHelp);
  operate->add_option("--context", options.context, kContextHelp);
  operate
      ->add_option("--namespace", options.name_spaces,
                   "A namespace whose jobs to manage. Can be repeated. Default: all namespaces.")
      ->take_all()
      ->allow_extra_args(false);
  operate
      ->add_option("--topology", options.topology,
                   "HOST:PORT on which the coordinator listens for workers.")
      ->capture_default_str();
  operate->add_option("--topology-address", options.topology_address,
                      "HOST:PORT at which workers reach the coordinator. Default: $POD_IP and the "
                      "port of --topology.");
  operate
      ->add_option("--worker-image", options.worker_image,
                   "The image for workers whose pod template does not name one.")
      ->capture_default_str();
  operate
      ->add_option("--metrics", options.metrics,
                   "HOST:PORT on which to serve the Prometheus metrics. If it is a loopback "
                   "address, workers also serve theirs only on one.")
      ->capture_default_str();
  operate->add_option("--page", options.page, "true or false: whether to serve the web UI.")
      ->capture_default_str();
  operate
      ->add_option("--page-address", options.page_address,
                   "HOST:PORT on which to serve the web UI, which shows all jobs without a login.")
      ->capture_default_str();
  operate
      ->add_option("--health", options.health, "HOST:PORT on which to serve /healthz and /readyz.")
      ->capture_default_str();
  operate
      ->add_option("--leader-elect", options.leader_elect,
                   "true or false: whether to use leader election, so that only one replica of the "
                   "operator manages jobs at a time.")
      ->capture_default_str();
  operate->add_option("--lease-namespace", options.lease_name_space,
                      "The namespace of the leader election's Lease and of the certificate "
                      "authority's Secret. Default: $POD_NAMESPACE, then the context's namespace.");
  operate->add_option("--threads", options.threads, "The number of jobs to reconcile in parallel.")
      ->capture_default_str()
      ->check(CLI::Range(1, 64));
  return operate;
}

CLI::App* AddWait(CLI::App& app, cli::WaitOptions& options) {
  CLI::App* wait = app.add_subcommand(
      "wait", "Wait for a TrainingJob in a cluster to finish, and show progress.");
  wait->footer(
      "Exit status:\n"
      "  0    the job succeeded\n"
      "  1    the job failed, does not exist, or did not finish in time\n"
      "  2    invalid input\n"
      "  130  interrupted; the job keeps running");
  wait->add_option("job", options.job, "The name of the TrainingJob.")->required();
  wait->add_option("--kubeconfig", options.kubeconfig, kKubeconfigHelp);
  wait->add_option("--context", options.context, kContextHelp);
  wait->add_option("--namespace", options.name_space,
                   "The job's namespace. Default: the context's namespace, or that of this pod.");
  wait->add_option("--seconds", options.seconds, "The timeout, in seconds.")
      ->capture_default_str()
      ->check(CLI::Range(1, 1'000'000));
  return wait;
}

// The wheel's command `grapevine` runs `submit` in Python, without starting this program.
CLI::App* AddSubmit(CLI::App& app) {
  return app
      .add_subcommand("submit", "Train a job on a Kubernetes cluster. Requires the Python package.")
      ->prefix_command();
}

int ExplainSubmit() {
  std::fputs(
      "grapevine: submit is part of the Python package. Install it, and use the grapevine command "
      "that it provides:\n  ./dev wheel small && pip install build/wheel/small/*.whl\n",
      stderr);
  return kBadInput;
}

// Otherwise a file or a socket would get the number of a closed stream, and then its output.
void OpenClosedStreams() {
  for (const int fd : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}) {
    if (fcntl(fd, F_GETFD) < 0) open("/dev/null", O_RDWR);
  }
}

// Waits until the reader has taken all output. A process that was told to stop does not wait long.
void AwaitOutput(bool stopped, const sigset_t& signals) {
  constexpr Duration kAfterStop = 10s;
  local::StopSignals stop_signals(signals);
  while (!stopped && !output::Flush(100ms)) {
    stopped = stop_signals.Wait(0s) != local::StopSignals::Request::kNone;
  }
  output::Flush(kAfterStop);
}

bool IsIgnored(int signal) {
  struct sigaction action{};
  return sigaction(signal, nullptr, &action) == 0 && action.sa_handler == SIG_IGN;
}

}  // namespace
}  // namespace grapevine

int main(int argc, char** argv) {
  using namespace grapevine;
  OpenClosedStreams();
  ExplainResourceFailures();
  DisableOpenSslCleanup();
  // A parent may ignore SIGCHLD, and its children inherit that: then no child's end can be seen.
  signal(SIGCHLD, SIG_DFL);
  // Blocked before there are other threads, so in every thread: the main thread waits for them.
  sigset_t signals;
  sigemptyset(&signals);
  for (const int signal : {SIGINT, SIGTERM}) sigaddset(&signals, signal);
  // Not if nohup has it ignored: a blocked signal would still arrive.
  if (!IsIgnored(SIGHUP)) sigaddset(&signals, SIGHUP);
  sigprocmask(SIG_BLOCK, &signals, nullptr);

  CLI::App app("Trains neural networks by gossip (AD-PSGD), with workers that can join and leave.",
               "grapevine");
  app.formatter(std::make_shared<WrappingFormatter>());
  app.set_version_flag("--version", "grapevine " GRAPEVINE_VERSION);
  app.require_subcommand(1);
  cli::RunOptions run_options;
  assembly::OperateOptions operate_options;
  CLI::App* run = AddRun(app, run_options);
  StoredRunOptions stored_options;
  CLI::App* resume = AddResume(app, stored_options.run, run_options);
  const Actions actions = AddRunCommands(app, stored_options);
  nodes::JoinOptions join_options{.token_variable = TakeJoinToken()};
  CLI::App* join = AddJoin(app, join_options, run_options.output);
  CLI::App* demo = AddDemo(app);
  CLI::App* submit = AddSubmit(app);
  CLI::App* operate = AddOperator(app, operate_options);
  cli::WaitOptions wait_options;
  CLI::App* wait = AddWait(app, wait_options);
  run_options.job.command = TakeCommand(argc, argv);
  std::string format = "text";
  for (CLI::App* each : {run, resume, join, operate}) {
    each->add_option("--log-format", format,
                     "The format of this process's log on standard error. Default: text.")
        ->check(CLI::IsMember({"text", "json"}));
  }
  if (const std::string wrong = argc > 1 ? WrongSubcommand(app, argv[1]) : ""; !wrong.empty()) {
    return Fail(wrong, kBadInput);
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
    if (app.exit(error) == 0) return 0;
    if (dynamic_cast<const CLI::ExtrasError*>(&error) != nullptr)
      HintAtDashes(*resume, run_options.job);
    return kBadInput;
  }
  if (submit->parsed()) return ExplainSubmit();
  for (const auto& [command, action] : actions) {
    if (command->parsed()) return DoAction(action, signals);
  }
  RaiseOpenFilesLimit();
  StartLog({.format = format == "json" ? LogFormat::kJson : LogFormat::kText,
            .level = operate->parsed() ? "info" : "warn"})
      .IgnoreError();
  if (wait->parsed()) return cli::Wait(wait_options, signals);
  if (operate->parsed()) return assembly::Operate(operate_options, signals);
  // Training goes on if the output is a closed or unread pipe, or a log exceeds `ulimit -f`.
  for (const int number : {SIGPIPE, SIGXFSZ}) signal(number, SIG_IGN);
  if (!IsIgnored(SIGTSTP)) sigaddset(&signals, SIGTSTP);  // there is no other thread yet
  sigprocmask(SIG_BLOCK, &signals, nullptr);
  SetStandardErrorWriter([](std::string lines) { output::Print(STDERR_FILENO, std::move(lines)); });
  run_options.task = join_options.task = slurm::OwnTask();
  join_options.output = output::OutputModeNamed(run_options.output);
  if (run->parsed()) TakeJobFromListen(run_options);
  const absl::Status prepared =
      resume->parsed() ? cli::PrepareResume(stored_options.run, run_options) : absl::OkStatus();
  const int status = !prepared.ok()   ? FailPrintably(prepared)
                     : join->parsed() ? nodes::Join(join_options, signals)
                                      : cli::Run(run_options, signals);
  AwaitOutput(/*stopped=*/status == kStopped, signals);
  return status;
}
