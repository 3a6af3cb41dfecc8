#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "api/topology.pb.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/mutex.h"
#include "worker/assembly/curve_writer.h"
#include "worker/assembly/job_parts.h"
#include "worker/assembly/member_credentials.h"
#include "worker/assembly/member_report.h"
#include "worker/assembly/slice_evaluator.h"
#include "worker/assembly/task_queue.h"
#include "worker/control/session.h"
#include "worker/control/topology_client.h"
#include "worker/metrics/profile.h"
#include "worker/metrics/worker_metrics.h"
#include "worker/train/evaluation_result.h"
#include "worker/train/trainer.h"
#include "worker/transport/transport.h"

namespace grapevine::worker {

struct WorkerOptions {
  int threads = 1;                           // of the compute backend
  std::string gpu;                           // see Environment
  std::string dataset;                       // the same
  bool joined = false;                       // the same
  bool lacks_checkpoints = false;            // the same
  LogOptions log;                            // the current ones; the member id is added
  std::function<void()> on_stopped;          // called when the session is over
  MemberCredentials* credentials = nullptr;  // null where members have none; must outlive it
  metrics::Profile* profile = nullptr;       // null where none is wanted; must outlive it
  script::ScriptLink* script = nullptr;      // null unless a script trains; must outlive it
};

// The worker's parts for one job, controlled by its session with the coordinator. Slow work runs on
// other threads, the trainer's and those of the tasks. Lives on the control thread, except
// where a method says otherwise.
class Worker final : public control::Parts {
 public:
  // Both must outlive it.
  Worker(WorkerOptions options, transport::Transport& transport, const Clock& clock);

  // Sets where the results of slow work are posted. REQUIRES: before the first message; `client`
  // outlives Shutdown.
  void SetClient(control::TopologyClient* client) { client_ = client; }

  void Build(const topology::v1::Assign& assign) override;
  void SetCertificate(const topology::v1::Certificate& certificate) override;
  void BecomeMember(uint64_t member) override;
  void Begin(const topology::v1::Start& start) override;
  void SetSpec(const std::string& spec_json) override;
  void SetView(const gossip::View& view) override;
  void SetProgress(const topology::v1::Progress& progress) override;
  void Train() override;
  void Finish(const gossip::TreePlace& tree) override;
  void Idle() override;
  void Evaluate(uint64_t id) override;
  void WriteCheckpoint(const topology::v1::WriteCheckpoint& request) override;
  void Finalize(const topology::v1::Finalize& request) override;
  void EvaluateSlice(const topology::v1::EvaluateSlice& request) override;
  void WriteCurves(const topology::v1::WriteCurves& request) override { curves_.Write(request); }
  void FillReport(topology::v1::Report& report) override;
  void Stop(const std::string& reason, bool refused) override;
  train::LeaseQueue* leases() override { return job_ ? job_->leases.get() : nullptr; }
  bool settled() const override { return job_ && job_->driver->counts().settled; }

  // From any thread.
  bool refused() const { return refused_; }
  // Why the session is over; empty if it is not. REQUIRES: the control thread has ended.
  const std::string& stop_reason() const { return stop_reason_; }
  // Whether training has failed for good. From any thread.
  bool failed() const { return failed_; }

  // For metrics; empty counts while nothing is built. From any thread.
  metrics::WorkerCounts Counts() const;

  // Makes a last exchange before the script leaves, so that the job keeps what it has learned.
  // Waits for its end, until `deadline` at the latest. From any thread.
  void Part(Time deadline);

  // Lets the step and the exchange under way end and begins no others. From any thread.
  void WindDown();

  // Ends training, the exchange and the task under way. REQUIRES: the control thread has ended,
  // and the client still exists, since all of them post to it.
  void Shutdown(Time deadline);

 private:
  void SetJob(std::shared_ptr<JobParts> job);
  std::shared_ptr<JobParts> CurrentJob() const;
  PartCounts CountsOf(const JobParts& job) const;
  JobPartsOptions PartsOptions();
  void BuildParts(const topology::v1::Assign& assign,
                  absl::StatusOr<std::shared_ptr<const script::ScriptModel>> script);
  void ReportUnfit(const std::string& job_uid, const Unfit& unfit);
  void OnBuilt(const std::shared_ptr<JobParts>& job, const topology::v1::Built& built,
               control::Session& session);
  void BeginCopy(const topology::v1::Start& start);
  void BeginFromSeed(const std::shared_ptr<JobParts>& job, const topology::v1::Start& start);
  void BeginFromCheckpoint(const std::shared_ptr<JobParts>& job, const std::string& path);
  void ReportStarted(const char* from, const absl::Status& status);
  // Reports a checkpoint that cannot be loaded, and the next one to try.
  void ReportUnreadable(const std::shared_ptr<JobParts>& job, const std::string& path,
                        const absl::Status& why);
  // Ends this process, so that its replacement tries again.
  void FailToStart(const char* what, const absl::Status& why);
  void QueueCheckpoint(const std::shared_ptr<JobParts>& job,
                       const topology::v1::WriteCheckpoint& request,
                       absl::StatusOr<script::SavedState> script_state);
  void Remember(const train::Evaluation& evaluation);

  WorkerOptions options_;
  transport::Transport& transport_;
  const Clock& clock_;
  control::TopologyClient* client_ = nullptr;
  // Totals when the present member id was taken: reports count from there.
  topology::v1::Report baseline_;
  std::set<std::string> unreadable_;    // checkpoints that could not be loaded; used only by tasks
  std::atomic<bool> admitted_ = false;  // with the weights that are in memory
  std::atomic<bool> stopped_ = false;
  std::atomic<bool> refused_ = false;
  std::atomic<bool> failed_ = false;
  std::string stop_reason_;
  std::atomic<uint64_t> checkpoint_asked_ = 0;  // id of the last request
  std::shared_ptr<JobParts> job_;               // the control thread's own reference to current_
  std::shared_ptr<SliceEvaluator> slices_;      // of the present member id
  std::optional<script::Introduction> introduction_;  // of the script, where there is one

  mutable Mutex mutex_;
  std::shared_ptr<JobParts> current_ ABSL_GUARDED_BY(mutex_);
  train::Evaluation last_evaluation_ ABSL_GUARDED_BY(mutex_);

  CurveWriter curves_;
  TaskQueue tasks_;  // last: its tasks use the rest
};

}  // namespace grapevine::worker
