#pragma once

#include <atomic>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "base/inbox.h"
#include "cli/files/job_file.h"
#include "cli/files/run_folder.h"
#include "cli/local/probe_port.h"
#include "cli/nodes/head_authority.h"
#include "cli/nodes/head_state.h"
#include "cli/nodes/head_state_file.h"
#include "cli/nodes/join_credentials.h"
#include "cli/nodes/node_registry.h"
#include "cli/nodes/pod_setup.h"
#include "cli/output/message_format.h"
#include "cli/slurm/task.h"
#include "operator/assembly/job_engine.h"

namespace grapevine::nodes {

struct ListenerOptions {
  std::string listen;  // --listen
  std::string ports;   // --ports
  files::JobFile file;
  files::RunFolder folder;
  std::string worker;       // the path of grapevine-worker
  bool own_workers = true;  // false: --workers 0
  slurm::Task task;
  bool has_first_weights = false;  // --from
};

// The head's side of `grapevine join`. Connects a NodeRegistry to the job's engine and its gRPC
// port, and keeps the HeadState file up to date. Lives on the main thread; the methods are declared
// in the order in which they are called.
class Listener {
 public:
  // InvalidArgument names an invalid option.
  static absl::StatusOr<std::unique_ptr<Listener>> Open(ListenerOptions options);

  const std::string& token() const { return authority_.token; }  // of nodes and workers
  void Configure(assembly::JobEngineOptions& engine);
  void Configure(PodSetup& pods) const;
  // REQUIRES: `client` has the job, and `engine` has not started. Both must outlive Close.
  void Attach(controller::ApiClient* client, const Clock* clock, assembly::JobEngine* engine);
  // Publishes the address and the token. REQUIRES: the engine has started.
  void Announce();

  // Call this several times a second. Returns the messages since the last call.
  std::vector<output::Message> Tick(const output::Message& progress, const std::string& chief);
  // Undoes --workers 0: the head runs spec.workers.replicas workers from now on.
  void StartOwnWorkers() { own_workers_ = true; }
  int workers() const { return registry_->workers(); }  // on other nodes
  std::string JoinCommand() const;                      // with the token

  // Sends the job's result to the other nodes, and waits at most `timeout` for them to leave.
  void Close(files::JobResult result, Duration timeout);

 private:
  explicit Listener(ListenerOptions options);

  absl::Status LoadState();
  absl::Status ChoosePorts();
  void DescribeJob();
  v1::Greeting Greeting() const;
  void WarnOfWrongToken(const std::string& host);
  void RestoreNodes();
  std::set<std::string> SlurmJobs() const;
  // Returns the file with the credentials; empty if none could be written.
  std::string WriteCredentials();
  void WarnIfTrainingCannotStart();
  void SaveState(bool with_nodes);
  std::set<std::string> ReadyPods() const;
  controller::Request Key() const;

  const ListenerOptions options_;
  const HeadStateFile state_file_;
  const bool resumes_;  // from a checkpoint
  std::atomic<bool> own_workers_;
  std::optional<HeadState> previous_;  // saved before --resume
  std::string listen_;                 // host:port of the coordinator
  std::string peer_address_;           // GRAPEVINE_LISTEN of the head's workers
  HeadAuthority authority_;
  JoinCredentials credentials_;
  std::unique_ptr<local::ProbePort> probe_port_;
  v1::Description description_;
  std::string config_hash_;

  controller::ApiClient* client_ = nullptr;
  const Clock* clock_ = nullptr;
  assembly::JobEngine* engine_ = nullptr;
  std::unique_ptr<NodeRegistry> registry_;
  std::string saved_versions_;  // of the registry and the graph, at the last SaveState
  std::string saved_in_;        // the file that has the token; empty: none
  bool save_failed_ = false;
  std::string start_warning_;  // the last one of WarnIfTrainingCannotStart
  std::atomic<Time> next_token_warning_{};
  Inbox<output::Message> messages_;
};

}  // namespace grapevine::nodes
