#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "api/protocol.h"
#include "api/topology.pb.h"

namespace grapevine::simulation {

// A worker as its coordinator sees one: it follows the protocol of topology.proto, and of a model
// and a data set it has only the sizes. Knows no stream and no time: whoever holds it carries the
// messages and says when it trains and reports. Thread-compatible.
class ImitatedWorker {
 public:
  static constexpr int64_t kSamples = 320;  // of the training set
  static constexpr int64_t kTestSamples = 10'000;
  static constexpr int64_t kBatchSize = 32;  // of a script

  struct Pod {
    std::string name_space;
    std::string job;
    std::string name;
    std::string uid;
    int64_t script_epochs = 0;  // it is the child of a script that trains so many; 0: of none
    int64_t world_size = 1;
  };

  explicit ImitatedWorker(Pod pod) : pod_(std::move(pod)) {}

  const Pod& pod() const { return pod_; }
  uint64_t member() const { return member_; }
  // The last one it was given, with epoch 0 before the first.
  const topology::v1::View& view() const { return view_; }
  const std::string& unfrozen() const { return unfrozen_; }  // as it was assigned
  bool stopped() const { return stopped_; }                  // told to end
  bool admitted() const { return admitted_; }
  bool refused() const { return refused_; }
  bool finalized() const { return finalized_; }  // its script has the final result
  int64_t batches_done() const { return batches_done_; }
  size_t leases() const { return leases_.size(); }  // unfinished, or not on record as finished
  bool has_batches() const;                         // left in its leases
  // The checkpoints that it has written whole.
  const std::vector<std::string>& written() const { return written_; }

  // The first message of each of its streams.
  topology::v1::WorkerMessage Register() const;
  // What it answers, in order.
  std::vector<topology::v1::WorkerMessage> OnMessage(const topology::v1::HubMessage& message);
  // Works on its leases, at most so many batches.
  void Train(int64_t batches);
  // nullopt while it has no id.
  std::optional<topology::v1::WorkerMessage> Report();
  topology::v1::WorkerMessage Leave(bool script_left = false, bool can_save = false) const;
  topology::v1::WorkerMessage ScriptEnded() const;  // the Leave of one whose script exits normally

  // --- how it fares; may change at any time ---

  std::set<topology::v1::HubMessage::KindCase> ignored;  // what it does not answer
  // What comes of its checkpoints; DeadlineExceeded: they never end.
  absl::Status disk;
  uint32_t protocol = api::kProtocol;
  uint64_t layout_hash = 7;
  double loss = 0;
  double rate = 640;  // samples per second
  int64_t parameters = 0;
  int64_t bytes_received = 0;
  bool settles = true;            // once training is over
  double evaluation_seconds = 0;  // that the whole test set would take it
  std::string evaluation_error;   // instead of a result
  std::string slice_error;        // the same, at the end

 private:
  struct Held {
    std::vector<topology::v1::BatchRange> ranges;
    int64_t batches = 0;
    int64_t done = 0;
    uint64_t finished_in = 0;  // the number of the report that said so first
  };

  topology::v1::Built Built() const;
  void OnAssign(const topology::v1::Assign& assign);
  topology::v1::CheckpointWritten Write(const topology::v1::WriteCheckpoint& asked);
  void OnLease(const topology::v1::Lease& lease);
  topology::v1::LeaseReturn HandBack(uint64_t lease);
  // Finished leases that the report of this number told of: they are on record.
  void Forget(uint64_t report);

  const Pod pod_;
  uint64_t member_ = 0;
  std::string job_uid_;
  std::string unfrozen_;
  bool holds_state_ = false;
  bool admitted_ = false;
  bool finishing_ = false;
  bool stopped_ = false;
  bool refused_ = false;
  bool finalized_ = false;
  topology::v1::View view_;
  std::map<uint64_t, Held> leases_;
  int64_t batches_done_ = 0;
  uint64_t reports_ = 0;
  std::vector<std::string> written_;
};

}  // namespace grapevine::simulation
