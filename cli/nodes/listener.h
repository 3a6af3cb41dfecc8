#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "base/inbox.h"
#include "cli/files/job_file.h"
#include "cli/local/host.h"
#include "cli/local/memory_file.h"
#include "cli/local/probe_port.h"
#include "cli/nodes/join_credentials.h"
#include "cli/nodes/node_registry.h"
#include "cli/nodes/pod_setup.h"
#include "nlohmann/json.hpp"
#include "operator/assembly/job_engine.h"

namespace grapevine::nodes {

struct ListenerOptions {
  std::string listen;  // the options of `run`
  std::string ports;
  files::JobFile file;
  std::string run_folder;
  std::string worker;       // the program
  bool own_workers = true;  // false: --workers 0
  bool resumes = false;     // from a checkpoint
};

// The part of `grapevine run --listen` by which other machines join. It keeps in the run's folder
// what a resumed run needs to take them back: token, authority, port, and their pods and members.
// Lives on the main thread; the methods are in the order of their calls.
class Listener {
 public:
  // InvalidArgument names a wrong option.
  static absl::StatusOr<std::unique_ptr<Listener>> Open(ListenerOptions options);

  void Configure(assembly::JobEngineOptions& engine);
  void Configure(PodSetup& pods) const;
  // REQUIRES: `client` has the job, and `engine` has not started. Both must outlive Close.
  void Attach(controller::ApiClient* client, const Clock* clock, assembly::JobEngine* engine);
  // The engine listens now.
  void Announce();

  // Call this several times a second. Returns what happened since, a line each.
  std::vector<std::string> Tick(const std::string& progress);
  // After --workers 0: the job's own replicas count from now on.
  void StartOwnWorkers() { own_workers_ = true; }
  int places() const { return registry_->workers(); }
  std::string JoinCommand() const;  // with the token

  // Tells the machines how the run has ended, and waits for them for at most `timeout`.
  void Close(const std::string& ending, Duration timeout);

 private:
  explicit Listener(ListenerOptions options);

  absl::Status ChooseAddresses();
  absl::Status ChooseSecrets();
  void Describe();
  void RestoreMachines();
  void Save(bool with_machines);
  std::string StateFile() const;
  std::set<std::string> Members() const;  // their pods
  std::string Terms() const;
  controller::Request Key() const;

  const ListenerOptions options_;
  std::atomic<bool> own_workers_;
  nlohmann::json before_;  // as the run that this one resumes has saved it; null: none
  std::string listen_;     // host:port
  std::string peer_address_;
  nlohmann::json secret_;  // with the authority
  std::string authority_;
  JoinCredentials credentials_;
  std::optional<local::MemoryFile> token_file_;
  std::unique_ptr<local::ProbePort> probe_port_;
  v1::Description description_;
  std::string terms_;

  controller::ApiClient* client_ = nullptr;
  const Clock* clock_ = nullptr;
  assembly::JobEngine* engine_ = nullptr;
  std::unique_ptr<NodeRegistry> registry_;
  std::vector<std::string> credentials_files_;
  std::string saved_;        // the registry's and the graph's versions at the last write
  std::string why_waiting_;  // as last told
  bool unsaved_told_ = false;
  std::atomic<Time> next_warning_{};  // of a wrong token
  Inbox<std::string> news_;
};

}  // namespace grapevine::nodes
