#include "cli/run/local_operator.h"

#include <algorithm>
#include <csignal>
#include <cstring>
#include <filesystem>
#include <thread>
#include <utility>

#include "api/labels.h"
#include "api/object_meta.h"
#include "api/validation.h"
#include "base/secret.h"
#include "base/text.h"
#include "cli/files/private_write.h"
#include "cli/files/run_request.h"
#include "cli/files/stored_run.h"
#include "cli/nodes/head_authority.h"
#include "cli/nodes/worker_files.h"
#include "cli/output/messages.h"
#include "cli/output/printer.h"
#include "cli/output/script_error.h"
#include "fmt/format.h"
#include "operator/controller/object_store.h"
#include "operator/training_job/apply.h"

namespace grapevine::cli {
namespace {

using training_job::kTrainingJobs;

constexpr Duration kPodPollPeriod = 10ms;  // between checks whether the pods have ended
constexpr int kWriteTries = 5;
constexpr size_t kTokenLength = 24;  // 120 bits

}  // namespace

LocalOperator::LocalOperator(const LocalOperatorOptions& options)
    : options_(options),
      web_token_(RandomText(kTokenLength)),
      worker_token_(options.listener != nullptr ? options.listener->token()
                                                : RandomText(kTokenLength)),
      worker_token_file_(options.listener != nullptr
                             ? nodes::MakeTokenFile(worker_token_, options.folder)
                             : nodes::MakeLocalTokenFile(worker_token_, options.folder)),
      metrics_({.jobs = [this] { return engine_.Sample(); }}),
      run_{.resume_command =
               "grapevine resume " + files::ArgumentFor(options.folder, options.run_name)},
      engine_(&server_, &clock_, &metrics_, MakeEngine()),
      web_ui_(MakeWebUi()) {}

assembly::JobEngineOptions LocalOperator::MakeEngine() {
  assembly::JobEngineOptions options{
      .authentication = {.authority_name_space = nodes::kAuthorityNamespace,
                         .run_token = worker_token_}};
  options.hooks.on_event = [this](const controller::Request&, const training_job::JobEvent& event) {
    Note(event.warning, event.note);
    MutexLock lock(mutex_);
    if (event.reason == "WorkerFailed") {
      events_.push_back({output::WithoutPods(event.note), event.note, output::Kind::kWarning});
    }
    if (event.reason == "StateTransfer" || event.reason == "ParametersUnfrozen") {
      events_.push_back(output::Info(event.note));
    }
  };
  if (options_.listener != nullptr) options_.listener->Configure(options);
  options.hooks.mutate_spec = [this, of_listener =
                                         options.hooks.mutate_spec](api::TrainingJobSpec& spec) {
    spec.resumes = options_.folder.resumes();
    spec.run_name = options_.run_name;
    spec.first_weights = options_.first_weights;
    if (of_listener) of_listener(spec);
  };
  return options;
}

web::WebUiOptions LocalOperator::MakeWebUi() {
  web::WebUiOptions options{.source = engine_.WebUiSource(), .token = web_token_};
  options.source.job = [this, job = options.source.job](const coordinator::JobKey& key) {
    std::optional<web::JobNow> now = job(key);
    MutexLock lock(mutex_);
    if (now) now->run = run_;
    return now;
  };
  if (web::IsLoopback(
          options_.metrics_address)) {  // elsewhere the token crosses a network in clear
    options.press = [this](char key, const std::string& pod) { button_presses_.Put({key, pod}); };
  }
  return options;
}

void LocalOperator::Note(bool warning, const std::string& text) {
  web_ui_.Note({key_.name_space, key_.name}, warning, text, /*reason=*/"");
}

void LocalOperator::NoteCrash(const std::string& pod, const ExitStatus& exit) {
  const std::string log = fmt::format("{}/{}.log", options_.folder.logs(), pod);
  web::Crash crash{.pod = pod, .error = output::ErrorInLog(log), .log = log};
  if (exit.signal != 0)
    crash.error +=
        fmt::format("It was ended by signal {} ({}).\n", exit.signal, strsignal(exit.signal));
  MutexLock lock(mutex_);
  if (!run_.killed.contains(pod)) run_.last_crash = std::move(crash);
}

absl::Status LocalOperator::Start(const nlohmann::json& job) {
  const auto created = server_.Create(kTrainingJobs, job);
  if (!created.ok()) return created.status();
  key_ = controller::KeyOf(*created);  // before the parts start, whose threads read it
  if (options_.listener != nullptr) options_.listener->Attach(&server_, &clock_, &engine_);
  supervisor_ = std::make_unique<Supervisor>(Parts());
  absl::Status status = supervisor_->Start();
  if (!status.ok()) return status;
  if (options_.listener != nullptr) options_.listener->Announce();
  const absl::Status written = files::WriteSecret(options_.folder.web_token_file(), TokenText());
  MutexLock lock(mutex_);
  events_.push_back(written.ok() ? output::kWebToken(options_.folder.web_token_file())
                                 : output::kWebTokenNotSaved(std::string(written.message())));
  return absl::OkStatus();
}

void LocalOperator::Stop(files::JobResult result) {
  if (options_.listener != nullptr) options_.listener->Close(result, end_grace_ + 1s);
  supervisor_->Stop().IgnoreError();
  std::error_code ignored;  // the token is of no use any more
  std::filesystem::remove(options_.folder.web_token_file(), ignored);
}

std::vector<Part> LocalOperator::Parts() {
  std::vector<Part> parts = {{"metrics",  // first: it reports on all other parts
                              [this] { return ServeMetrics(); },
                              [this] {
                                metrics_.StopServing();
                                return absl::OkStatus();
                              }}};
  for (Part& part : engine_.Parts()) parts.push_back(std::move(part));
  parts.push_back(
      {"pods",  // after the coordinator, to which the workers connect
       [this] {
         kubelet_ = std::make_unique<local::ProcessKubelet>(
             &server_, &clock_,
             local::ProcessKubeletOptions{
                 .node_name = nodes::kHeadNode,
                 .log_directory = options_.folder.logs(),
                 .mount = [this](const nlohmann::json& pod,
                                 Command& command) { return Prepare(pod, command); },
                 .on_crash = std::bind_front(&LocalOperator::NoteCrash, this),
                 .script_output = options_.scripts,
                 .terminal_columns = options_.scripts != nullptr ? output::TerminalColumns() : 0});
         kubelet_->Start();
         return absl::OkStatus();
       },
       [this] {
         WaitForPodsToEnd();
         kubelet_->Stop();
         return absl::OkStatus();
       }});
  parts.push_back({"faults",
                   [this] {
                     faults_ = std::make_unique<faults::FaultInjector>(
                         [this](const std::string& pod, int signal) {
                           return kubelet_->Signal({key_.name_space, pod}, signal);
                         });
                     return absl::OkStatus();
                   },
                   [this] {
                     faults_.reset();  // resumes paused workers, so that they can end
                     return absl::OkStatus();
                   }});
  return parts;
}

absl::Status LocalOperator::Prepare(const nlohmann::json& pod, Command& command) const {
  worker_token_file_->Restore();
  nodes::PodSetup pods = options_.pods;
  pods.variables["GRAPEVINE_TOKEN"] = worker_token_file_->path();
  nodes::Prepare(pods, pod, command);
  return absl::OkStatus();
}

absl::Status LocalOperator::ServeMetrics() {
  metrics_.SetLeading(true);  // there is no other
  const absl::Status served =
      metrics_.Serve(options_.metrics_address,
                     [this](const HttpRequest& request) { return web_ui_.Answer(request); });
  if (served.ok()) return absl::OkStatus();
  return absl::InvalidArgumentError(fmt::format(
      "--metrics must be HOST:PORT with an address of this node and a free port, got {}",
      options_.metrics_address));
}

// Workers that were told to stop end by themselves; the kubelet then kills the others. Workers that
// never joined were not told, so they get a signal: most of them are still loading libraries.
void LocalOperator::WaitForPodsToEnd() {
  const coordinator::JobStats stats = Stats();
  for (const controller::Request& pod : kubelet_->Running()) {
    const auto is_its = [&](const coordinator::MemberStats& member) {
      return member.pod == pod.name;
    };
    if (std::ranges::any_of(stats.members, is_its)) continue;
    kubelet_->Signal(pod, SIGTERM).IgnoreError();  // it may have ended meanwhile
  }
  const Time deadline = clock_.Now() + end_grace_;
  while (!kubelet_->Running().empty() && clock_.Now() < deadline) {
    std::this_thread::sleep_for(kPodPollPeriod);
  }
}

absl::StatusOr<api::TrainingJob> LocalOperator::Job() {
  const auto object = server_.Get(kTrainingJobs, key_.name_space, key_.name);
  if (!object.ok()) return object.status();
  auto job = api::TrainingJobFromJson(*object);
  if (job.ok() && object->contains("status")) {
    job->status = api::StatusFromJson((*object)["status"]);
  }
  return job;
}

std::vector<output::Message> LocalOperator::Tick(const output::Message& progress,
                                                 const std::string& chief) {
  std::vector<output::Message> messages;
  if (options_.listener != nullptr) messages = options_.listener->Tick(progress, chief);
  for (const output::Message& message : messages) {
    Note(message.kind == output::Kind::kWarning, message.text);
  }
  MutexLock lock(mutex_);
  for (output::Message& event : std::exchange(events_, {})) {
    messages.push_back(std::move(event));
  }
  return messages;
}

// Reads, changes and writes the job's object; tries again if it was written meanwhile.
absl::Status LocalOperator::Change(const std::function<void(nlohmann::json&)>& change) {
  absl::Status status;
  for (int i = 0; i < kWriteTries; ++i) {
    auto object = server_.Get(kTrainingJobs, key_.name_space, key_.name);
    if (!object.ok()) return object.status();
    change(*object);
    status = server_.Update(kTrainingJobs, *object).status();
    if (!absl::IsAborted(status)) break;
  }
  return status;
}

absl::Status LocalOperator::Scale(int replicas) {
  const auto job = Job();
  if (!job.ok()) return job.status();
  const api::Workers& workers = job->spec.workers;
  absl::Status allowed = files::CheckScale(replicas, workers.min_replicas, workers.max_replicas);
  if (!allowed.ok()) return allowed;
  if (options_.listener != nullptr) options_.listener->StartOwnWorkers();
  engine_.Enqueue(key_);
  return Change(
      [replicas](nlohmann::json& object) { object["spec"]["workers"]["replicas"] = replicas; });
}

absl::Status LocalOperator::Slow(const std::string& pod, double factor) {
  Note(false, factor > 1 ? fmt::format("slowing {} down by a factor of {}", pod, factor)
                         : fmt::format("restoring the speed of {}", pod));
  MutexLock lock(mutex_);
  if (factor > 1) {
    run_.slowed.insert(pod);
  } else {
    run_.slowed.erase(pod);
  }
  return faults_->Slow(pod, factor);
}

std::string LocalOperator::StateOf(const std::string& pod) {
  switch (faults_->StateOf(pod)) {
    case faults::FaultInjector::State::kRunning:
      return "";
    case faults::FaultInjector::State::kSlowed:
      return "slowed";
    case faults::FaultInjector::State::kPaused:
      return "paused";
  }
  return "";
}

console::JobControls LocalOperator::Controls() {
  return {
      .scale =
          [this](int replicas) {
            absl::Status status = Scale(replicas);
            const std::string asked = fmt::format("scaling to {}", Counted(replicas, "worker"));
            Note(!status.ok(),
                 status.ok() ? asked : fmt::format("{}: {}", asked, std::string(status.message())));
            return status;
          },
      .kill =
          [this](const std::string& pod) {
            Note(false, fmt::format("killing {}", pod));
            MutexLock lock(mutex_);
            run_.killed.insert(pod);
            return faults_->Kill(pod);
          },
      .slow = std::bind_front(&LocalOperator::Slow, this),
      .pause =
          [this](const std::string& pod, double seconds) {
            Note(false, fmt::format("pausing {} for {} s", pod, seconds));
            return faults_->Pause(pod, FromSeconds(seconds));
          },
      .stop =
          [this] {
            Note(false, "stopping the job");
            return Change([](nlohmann::json& object) {
              object["metadata"]["annotations"][api::kStopRequestedAnnotation] = "true";
            });
          },
      .state = [this](const std::string& pod) { return StateOf(pod); },
      .is_remote =
          [this](const std::string& pod) {
            return options_.listener != nullptr && !kubelet_->PidOf({key_.name_space, pod});
          },
      .remote_workers =
          [this] { return options_.listener != nullptr ? options_.listener->workers() : 0; },
      .remove_first =
          [this](const std::string& pod) {
            return Change([&pod](nlohmann::json& object) {
              object["spec"]["workers"]["removeFirst"] = nlohmann::json::array({pod});
            });
          },
      .on_refused = [this](const std::string& why) { Note(true, why); }};
}

std::string LocalOperator::Url() const {
  const std::string& asked = options_.metrics_address;  // its port may be 0, for any
  return fmt::format("http://{}:{}/", asked.substr(0, asked.rfind(':')), metrics_.port());
}

std::string LocalOperator::UrlWithToken() const {
  return fmt::format("{}#token={}", Url(), web_token_);
}

}  // namespace grapevine::cli
