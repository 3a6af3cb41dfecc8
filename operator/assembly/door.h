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
#include "nlohmann/json.hpp"
#include "operator/assembly/job_engine.h"
#include "operator/assembly/pod_setup.h"
#include "operator/console/job_file.h"
#include "operator/local/this_machine.h"
#include "operator/machines/fleet.h"
#include "operator/machines/invitation.h"

namespace grapevine::assembly {

struct DoorOptions {
  std::string listen;  // the options of `run`
  std::string ports;
  console::JobFile file;
  std::string run_folder;
  std::string worker;       // the program
  bool own_workers = true;  // false: --workers 0
  bool resumes = false;     // from a checkpoint
};

// The part of `grapevine run --listen` by which other machines join. It keeps in the run's folder
// what a resumed run needs to take them back: token, authority, port, and their pods and members.
// Lives on the main thread; the methods are in the order of their calls.
class Door {
 public:
  // InvalidArgument names a wrong option.
  static absl::StatusOr<std::unique_ptr<Door>> Open(DoorOptions options);

  void Configure(JobEngineOptions& engine);
  void Configure(PodSetup& pods) const;
  // REQUIRES: `client` has the job, and `engine` has not started. Both must outlive Close.
  void Attach(controller::ApiClient* client, const Clock* clock, JobEngine* engine);
  // The engine listens now.
  void Announce();

  // Call this several times a second. Returns what happened since, a line each.
  std::vector<std::string> Turn(const std::string& progress);
  // After --workers 0: the job's own replicas count from now on.
  void StartOwnWorkers() { own_workers_ = true; }
  int places() const { return fleet_->places(); }
  std::string JoinCommand() const;  // with the token

  // Tells the machines how the run has ended, and waits for them for at most `patience`.
  void Close(const std::string& ending, Duration patience);

 private:
  explicit Door(DoorOptions options);

  absl::Status ChooseAddresses();
  absl::Status ChooseSecrets();
  void Describe();
  void RestoreMachines();
  void Save(bool with_machines);
  std::string StateFile() const;
  std::set<std::string> Members() const;  // their pods
  std::string Terms() const;
  controller::Request Key() const;

  const DoorOptions options_;
  std::atomic<bool> own_workers_;
  nlohmann::json before_;  // as the run that this one resumes has saved it; null: none
  std::string listen_;     // host:port
  std::string peer_address_;
  nlohmann::json secret_;  // with the authority
  std::string authority_;
  machines::Invitation invitation_;
  std::optional<local::MemoryFile> token_file_;
  std::unique_ptr<local::TrialPort> trial_port_;
  machines::v1::Description description_;
  std::string terms_;

  controller::ApiClient* client_ = nullptr;
  const Clock* clock_ = nullptr;
  JobEngine* engine_ = nullptr;
  std::unique_ptr<machines::Fleet> fleet_;
  std::vector<std::string> invitation_files_;
  std::string saved_;        // the fleet's and the graph's versions at the last write
  std::string why_waiting_;  // as last told
  bool unsaved_told_ = false;
  std::atomic<Time> next_warning_{};  // of a wrong token
  Inbox<std::string> news_;
};

}  // namespace grapevine::assembly
