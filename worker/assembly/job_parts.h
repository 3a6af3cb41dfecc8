#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "api/topology.pb.h"
#include "api/training_job.h"
#include "base/clock.h"
#include "worker/assembly/partners.h"
#include "worker/assembly/transfer_progress.h"
#include "worker/builtin/dataset/dataset.h"
#include "worker/builtin/nn/model.h"
#include "worker/builtin/train/compute.h"
#include "worker/builtin/train/network_trainer.h"
#include "worker/checkpoint/frozen_files.h"
#include "worker/driver/driver.h"
#include "worker/links/link_maker.h"
#include "worker/metrics/profile.h"
#include "worker/script/script_trainer.h"
#include "worker/store/parameter_layout.h"
#include "worker/store/parameter_store.h"
#include "worker/train/lease_queue.h"
#include "worker/train/trainer.h"
#include "worker/transport/transport.h"

namespace grapevine::worker {

// Everything that is made for one job. The members are declared in the order in which they depend
// on each other, so that they are destroyed in the reverse order.
struct JobParts {
  std::string uid;
  api::TrainingJobSpec spec;        // as it was assigned
  api::CheckpointSpec checkpoints;  // of the current spec; used only by tasks once all is made
  store::ParameterLayout layout;
  int64_t samples = 0;  // of the training set
  std::string device;   // the GPU that computes; empty for a CPU
  Partners partners;    // as the gossip thread notes them
  const Clock* clock = nullptr;
  TransferProgress transfer;
  // Used only by tasks.
  checkpoint::FrozenFiles frozen_files{OnProgress(topology::v1::Transfer::KIND_TO_CHECKPOINT)};
  std::set<std::string> good_checkpoints;  // written, loaded or checked here

  std::atomic<int> failed_transfers = 0;         // of the state to this worker, in a row
  std::atomic<bool> rejected_donor = false;      // its script's state was not finite
  std::atomic<bool> copies_final_state = false;  // the running state transfer is for a checkpoint
  std::atomic<bool> write_only = false;          // reading its checkpoints was denied
  // Why the trainer of a built-in model makes no steps.
  std::atomic<bool> starved = true;
  std::atomic<bool> rests = false;  // it is paused or evaluates
  std::atomic<bool> awaits_exchanges = false;
  // Null where a script trains.
  std::unique_ptr<const dataset::Dataset> dataset;
  std::unique_ptr<train::Compute> compute;
  std::unique_ptr<nn::Model> model;
  std::unique_ptr<store::ParameterStore> store;
  std::unique_ptr<links::LinkMaker> link_maker;
  std::unique_ptr<gossip::Driver> driver;
  std::unique_ptr<train::LeaseQueue> leases;
  std::unique_ptr<train::Learner> learner;
  std::unique_ptr<train::Trainer> trainer;
  train::NetworkTrainer* network_trainer = nullptr;  // `trainer`, if that is its type
  // Null where a built-in model is trained.
  std::shared_ptr<const script::ScriptModel> script;
  script::ScriptTrainer* script_trainer = nullptr;  // `trainer`, if that is its type
  std::atomic<uint64_t> member = 0;                 // the current id; the script may ask for it

  // Identifies the model for the coordinator and in checkpoints. It stays the same throughout a
  // job.
  uint64_t model_hash() const { return script ? script->hash : layout.hash; }
  // A function that notes it in `transfer`.
  checkpoint::OnProgress OnProgress(TransferProgress::Kind kind);
  // What the job's user should know of, as the reports tell it to the coordinator.
  std::vector<dataset::Warning> Warnings() const;
  // Sets `activity` and `resigned`.
  void FillActivity(topology::v1::Report& report) const;
};

// Why a job can never run here, as the Unfit message tells the coordinator.
struct Unfit {
  std::string reason;
  std::string message;
};

struct JobPartsOptions {
  int threads = 1;      // that compute, or prepare batches where a GPU computes
  std::string gpu;      // see Environment
  std::string dataset;  // the same
  transport::Transport* transport = nullptr;
  const Clock* clock = nullptr;
  metrics::Profile* profile = nullptr;  // null: none is wanted
  script::ScriptLink* link = nullptr;   // to the script that trains; null: there is none
  std::shared_ptr<const script::ScriptModel> script;  // what it trains
  // Called on threads of the parts:
  std::function<void()> on_report_due;  // the coordinator may be waiting for a report
  std::function<void(const absl::Status&)> on_failure;  // training can never go on
};

// Opens the dataset and makes the other parts, but starts none. If it cannot, returns the reason,
// and `job` is unusable. Takes as long as the dataset takes to read.
std::optional<Unfit> MakeJobParts(const topology::v1::Assign& assign,
                                  const JobPartsOptions& options, JobParts& job);

}  // namespace grapevine::worker
