#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "api/training_job.h"
#include "base/clock.h"
#include "base/inbox.h"
#include "base/mutex.h"
#include "base/supervisor.h"
#include "cli/console/run_session.h"
#include "cli/faults/fault_injector.h"
#include "cli/files/run_folder.h"
#include "cli/local/api_server.h"
#include "cli/local/private_file.h"
#include "cli/local/process_kubelet.h"
#include "cli/nodes/listener.h"
#include "cli/nodes/pod_setup.h"
#include "cli/output/script_output.h"
#include "nlohmann/json.hpp"
#include "operator/assembly/job_engine.h"
#include "operator/metrics/operator_metrics.h"

namespace grapevine::cli {

struct LocalOperatorOptions {
  std::string metrics_address;
  files::RunFolder folder;
  std::string run_name;
  std::string first_weights;  // see api::TrainingJobSpec
  nodes::PodSetup pods;
  // Null without --listen. Must outlive the operator.
  nodes::Listener* listener = nullptr;
  // Null if the scripts' output is not shown. Must outlive the operator.
  output::ScriptOutput* scripts = nullptr;
};

// A click on a button of the web UI, as the key that does the same on a terminal.
struct ButtonPress {
  char key;
  std::string pod;  // the target; empty: any
};

// The operator of `grapevine run`: runs one job with an API server in memory and child processes as
// pods. Lives on the main thread, except for the threads of its parts.
class LocalOperator {
 public:
  explicit LocalOperator(const LocalOperatorOptions& options);

  absl::Status Start(const nlohmann::json& job);
  // `result` is sent to the other nodes.
  void Stop(files::JobResult result);

  // Call it before Stop if the job is over, so that open pages show how it has ended.
  void AwaitPages() const { web_ui_.AwaitPages(); }

  // Makes Stop kill the workers without waiting for them to end.
  void EndAtOnce() { end_grace_ = Duration::zero(); }

  absl::StatusOr<api::TrainingJob> Job();
  coordinator::JobStats Stats() const { return engine_.Stats(key_); }
  // Call this several times a second. Returns the messages about the web UI, pods, checkpoints and
  // other nodes since the last call. `progress` and the chief's pod are sent to the other nodes.
  std::vector<output::Message> Tick(const output::Message& progress, const std::string& chief = "");
  console::JobControls Controls();
  local::ProcessKubelet* kubelet() { return kubelet_.get(); }
  std::string Url() const;           // of the web UI; the metrics are below it
  std::string UrlWithToken() const;  // which must not get into a log
  std::string TokenText() const { return UrlWithToken() + "\n"; }  // of the token's file
  // Buttons pressed on the web UI since the last call.
  std::deque<ButtonPress> TakeButtonPresses() { return button_presses_.TakeAll(); }

 private:
  assembly::JobEngineOptions MakeEngine();
  std::vector<Part> Parts();
  absl::Status Prepare(const nlohmann::json& pod, Command& command) const;
  absl::Status ServeMetrics();
  void WaitForPodsToEnd();
  absl::Status Change(const std::function<void(nlohmann::json&)>& change);
  web::WebUiOptions MakeWebUi();
  // Shows an event on the web UI.
  void Note(bool warning, const std::string& text);
  void NoteCrash(const std::string& pod, const ExitStatus& exit);
  absl::Status Slow(const std::string& pod, double factor);
  absl::Status Scale(int replicas);
  std::string StateOf(const std::string& pod);

  const LocalOperatorOptions options_;
  const std::string web_token_;
  const std::string worker_token_;
  const std::unique_ptr<local::PrivateFile> worker_token_file_;
  Duration end_grace_ = 3s;  // for workers to end after they were told to stop
  controller::Request key_;
  RealClock clock_;
  local::ApiServer server_;
  metrics::OperatorMetrics metrics_;
  Mutex mutex_;
  std::vector<output::Message> events_ ABSL_GUARDED_BY(mutex_);
  web::LocalRun run_ ABSL_GUARDED_BY(mutex_);
  assembly::JobEngine engine_;
  Inbox<ButtonPress> button_presses_;
  web::WebUi web_ui_;
  std::unique_ptr<local::ProcessKubelet> kubelet_;
  std::unique_ptr<faults::FaultInjector> faults_;
  std::unique_ptr<Supervisor> supervisor_;
};

}  // namespace grapevine::cli
