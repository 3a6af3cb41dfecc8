#pragma once

#include <sys/types.h>

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "base/child_process.h"
#include "base/clock.h"
#include "base/mutex.h"
#include "cli/local/pod_output.h"
#include "cli/output/script_output.h"
#include "nlohmann/json.hpp"
#include "operator/controller/api_client.h"
#include "operator/controller/informer.h"
#include "operator/controller/reconciler.h"

namespace grapevine::local {

struct ProcessKubeletOptions {
  std::string name_space;           // whose pods it runs; empty: all
  std::string node_name = "local";  // it takes pods that have no node or this one
  bool binds = true;                // false: a scheduler gives pods their nodes
  std::string log_directory;        // required: each pod's output goes to <pod>.log there
  // Changes the command before its process starts, as a volume or a device plugin would in a
  // cluster; may be empty.
  std::function<absl::Status(const nlohmann::json& pod, Command& command)> mount;
  // Is called when a process has ended with an error or a signal, unless it was asked to end; may
  // be empty.
  std::function<void(const std::string& pod, const ExitStatus& exit)> on_crash;
  // Is told when processes start and exit; may be null. Must outlive the kubelet.
  output::ScriptOutput* script_output = nullptr;
  int terminal_columns = 0;  // processes write to a pseudo-terminal of this width; 0: to a pipe
};

// Runs each pod as a child process, as a kubelet would run its container. It starts the process
// once and reports Running, then Succeeded or Failed with the exit code. When the pod is deleted it
// sends SIGTERM, SIGKILL after the grace period, and then removes the object. It restarts nothing;
// that is up to a controller. Its children end with this process, even if that gets SIGKILL.
// Thread-safe.
class ProcessKubelet {
 public:
  // `client` and `clock` must outlive the kubelet.
  ProcessKubelet(controller::ApiClient* client, const Clock* clock, ProcessKubeletOptions options);
  ~ProcessKubelet();

  // REQUIRES: called once.
  void Start();
  // Kills what still runs, at once and without telling the API server. For an orderly end, delete
  // the pods first.
  void Stop();

  // Signals all processes of the pod: SIGSTOP, SIGCONT and SIGKILL, for experiments. SIGTERM goes
  // only to the first one. NotFound if no process of that pod runs.
  absl::Status Signal(const controller::Request& pod, int signal);
  // Stops the processes of all pods, calls `wait`, and continues them. That time is not part of any
  // grace period. Other methods block meanwhile.
  void PauseDuring(const std::function<void()>& wait);
  std::optional<pid_t> PidOf(const controller::Request& pod) const;
  std::vector<controller::Request> Running() const;

 private:
  struct Process {
    std::string uid;                    // of the pod
    std::unique_ptr<PodOutput> output;  // outlives the child; null once that has exited
    std::optional<ChildProcess> child;  // empty once it has exited, or when it never started
    std::optional<Time> kill_at;        // set once SIGTERM was sent
    bool killed = false;
    bool paused = false;  // by Signal
  };

  void MarkDirty(const controller::Request& pod);
  void Wake();

  // All below run on the kubelet's own thread. Only that one starts processes, since they are
  // killed when the thread that started them ends.
  void Run();
  void Sync(const controller::Request& key);
  // Whether the pod has this node, or has none and this kubelet binds pods.
  bool IsMine(const nlohmann::json& pod) const;
  // Binds the pod to this node if it has none; false if that fails, as when another was faster.
  bool Claim(const nlohmann::json& pod);
  void StartPod(const nlohmann::json& pod);
  absl::Status StartProcess(const std::string& pod, const Command& command, Process& process) const;
  void Terminate(const controller::Request& key, const nlohmann::json& pod);
  void Remove(const nlohmann::json& pod);
  void CopyOutput();
  void Reap();
  void KillOverdue();
  void WaitForWork();
  template <typename MakeStatus>
  void WriteStatus(const controller::Request& key, const std::string& uid, MakeStatus make_status);

  controller::ApiClient* const client_;
  const Clock* const clock_;
  const ProcessKubeletOptions options_;
  const int wake_fd_;

  mutable Mutex mutex_;
  std::map<controller::Request, Process> processes_ ABSL_GUARDED_BY(mutex_);
  std::set<controller::Request> dirty_ ABSL_GUARDED_BY(mutex_);
  bool stopped_ ABSL_GUARDED_BY(mutex_) = false;

  controller::Informer pods_;
  std::thread thread_;  // set by Start, joined by Stop
};

}  // namespace grapevine::local
