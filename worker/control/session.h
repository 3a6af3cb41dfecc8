#pragma once

#include <chrono>
#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "api/topology.pb.h"
#include "base/clock.h"
#include "worker/gossip/view.h"
#include "worker/train/lease_queue.h"

namespace grapevine::control {

namespace proto = grapevine::topology::v1;

// The worker as its session sees it: what the coordinator can ask of it. Slow work is only started
// here. Its result comes later, on the control thread, as a call of the Session method named after
// `->`.
//
// Lives on the control thread.
class Parts {
 public:
  virtual ~Parts() = default;

  // Makes what the spec asks for: dataset, model, store. -> OnBuilt or OnUnfit. Called again only
  // for another job_uid, and then only that job's answer counts, or if nothing could be built
  // before. `member` is new each time.
  virtual void Build(const proto::Assign& assign) = 0;
  // Sets the certificate to show to peers from now on. Open streams are not affected.
  virtual void SetCertificate(const proto::Certificate& certificate) = 0;
  // Takes a new id, once everything is built: uses it towards peers, and forgets the views and
  // leases of the old one.
  virtual void BecomeMember(uint64_t member) = 0;
  // Pauses training and loads weights from the seed, a checkpoint or a donor, or keeps those in
  // memory if they were ever a member's. -> OnStarted; for a checkpoint also OnUnreadable, and for
  // another job's OnUnfit. One of them always comes, and there is no other Begin before it.
  virtual void Begin(const proto::Start& start) = 0;

  // Applies a changed spec to what was built. Fields that are fixed while a job runs are unchanged.
  virtual void SetSpec(const std::string& spec_json) = 0;
  virtual void SetView(const gossip::View& view) = 0;
  virtual void SetProgress(const proto::Progress& progress) = 0;
  // Admitted: train from now on.
  virtual void Train() = 0;
  virtual void Finish(const gossip::TreePlace& tree) = 0;
  virtual void Idle() = 0;                 // after Finish: no more exchanges
  virtual void Evaluate(uint64_t id) = 0;  // -> OnEvaluated
  virtual void WriteCheckpoint(
      const proto::WriteCheckpoint& request) = 0;                       // -> OnCheckpointWritten
  virtual void Finalize(const proto::Finalize& request) = 0;            // -> OnFinalized
  virtual void EvaluateSlice(const proto::EvaluateSlice& request) = 0;  // -> OnSliceEvaluated
  virtual void WriteCurves(
      const proto::WriteCurves& request) = 0;          // also before Build, and after Leave
  virtual void FillReport(proto::Report& report) = 0;  // all but what concerns leases
  // The session is over: the job has ended, or this worker was refused.
  virtual void Stop(const std::string& reason, bool refused) = 0;

  // Null until built.
  virtual train::LeaseQueue* leases() = 0;
  virtual bool settled() const = 0;  // as the next report will say it
};

struct SessionOptions {
  std::string name_space;
  std::string job;
  std::string pod;
  std::string pod_uid;
  std::string address;  // where peers reach this worker; empty: they cannot
  bool lacks_checkpoints = false;
  // Makes a proof with a new key, for which the next certificate is issued. Empty: in clear.
  std::function<absl::StatusOr<proto::Proof>()> prove;
  // The clock by which certificates expire. Unlike Time, it goes on while the machine is suspended.
  std::function<std::chrono::system_clock::time_point()> wall = std::chrono::system_clock::now;
};

// The worker's side of the protocol with the coordinator, without socket, thread or clock:
// register, build, start, train, report, answer. A session outlives its streams: on each new one it
// registers with its member id and continues. Without a stream, training goes on with the leases in
// hand, and then with random batches.
//
// Lives on the control thread.
class Session {
 public:
  // Messages leave through `send`; it is called only between OnConnected and OnDisconnected.
  Session(const SessionOptions& options, Parts& parts,
          std::function<void(const proto::WorkerMessage&)> send);

  void OnConnected();
  void OnDisconnected();
  void OnMessage(const proto::HubMessage& message);

  // Whether what was built for this job is still wanted.
  bool Awaits(const std::string& job_uid) const { return building_ && job_uid == job_uid_; }
  // These two are ignored unless awaited.
  void OnBuilt(const std::string& job_uid, const proto::Built& built);
  void OnUnfit(const std::string& job_uid, const std::string& reason, const std::string& message);
  void OnStarted(const absl::Status& status, double seconds);
  // `instead`: the newest checkpoint that is not known to be unreadable; empty if there is none.
  void OnUnreadable(const absl::Status& why, const proto::Checkpoint& instead);
  void OnEvaluated(uint64_t id, const absl::Status& status, const proto::Evaluated& result);
  void OnCheckpointWritten(const proto::CheckpointWritten& result);
  void OnFinalized(const proto::Finalized& result);
  void OnSliceEvaluated(const proto::SliceEvaluated& result);

  // There is something that the coordinator may be waiting for: all leases are worked off, or a
  // script's chief has a message for the others.
  void OnNews() { news_ = true; }

  // Sends a report each second, and sooner if the leases in hand will not last until the next one
  // or if there is news that the coordinator may be waiting for. Call it at least every
  // kTickInterval.
  void Tick(Time now);

  // Hands the leases back and says goodbye, for example on SIGTERM. Nothing is sent after it.
  // `script_left`: the script has asked for it, and its process will end.
  void Leave(const std::string& reason, bool script_left = false);
  // The same for a worker whose model is sound, and may be the last copy. It goes on reporting and
  // writes the checkpoints that it is asked for. It calls Parts::Stop once it is not needed, cannot
  // reach the coordinator, or has had no request for kStayLimit, but not while it writes.
  void LeaveOnceSaved(const std::string& reason, bool script_left);

  uint64_t member() const { return member_; }
  bool admitted() const { return admitted_; }

  static constexpr Duration kReportInterval = 1s;
  static constexpr Duration kTickInterval = 20ms;
  static constexpr Duration kNewsInterval = 20ms;  // from any report to one sent for news
  static constexpr Duration kStayLimit = 60s;
  static constexpr Duration kRenewAgain = 60s;  // if no certificate has come

 private:
  // What the coordinator asked for by id, and what was answered.
  struct Request {
    uint64_t id = 0;
    std::optional<proto::WorkerMessage> answer;
  };

  void Send(const proto::WorkerMessage& message);
  void SendLeave(const std::string& reason, bool script_left);
  void OnMessageAfterLeave(const proto::HubMessage& message);
  void EndStay(const std::string& reason);
  void OnDirective(const proto::HubMessage& message);
  void OnAssign(const proto::Assign& assign);
  void OnCertificate(const proto::Certificate& certificate);
  void OnSpec(const std::string& spec_json);
  void TellSpec();
  void BeginAnew();
  void OnStart(const proto::Start& start);
  void BeginNext();
  std::optional<proto::Start> EndStart();
  void OnView(const proto::View& view);
  void OnLease(const proto::Lease& lease);
  // False when there is none to show.
  bool Prove(proto::Proof& proof);
  void RenewIfDue(Time now);
  void RenewIn(Duration delay, Time now);
  void SendBuilt();
  void SendReport();
  bool LeasesRunLow();
  // Whether there is news since the last report.
  bool HasNews() const;
  // False if the request is known; its answer, if there is one, is then sent again.
  bool Begins(uint64_t id);
  void Answer(uint64_t id, const proto::WorkerMessage& message);

  const SessionOptions options_;
  Parts& parts_;
  const std::function<void(const proto::WorkerMessage&)> send_;

  bool connected_ = false;
  bool registered_ = false;  // on this stream
  bool left_ = false;
  bool stays_ = false;                 // it has left, but may have to save the model
  std::optional<Time> unasked_since_;  // meanwhile
  uint64_t writing_ = 0;               // the id of the last WriteCheckpoint, until it is answered
  uint64_t member_ = 0;
  uint64_t chief_ = 0;  // as last named
  std::string job_uid_;
  std::string spec_json_;      // the newest
  bool spec_changed_ = false;  // since the parts were told of it
  bool building_ = false;
  std::optional<proto::Built> built_;
  bool beginning_ = false;  // a Begin is not answered yet
  std::optional<proto::Start>
      starting_;  // its start; empty if the coordinator no longer waits for it
  std::optional<proto::Start> next_start_;
  bool admitted_ = false;
  bool holds_state_ = false;  // what is in memory was a member's, and not just loaded
  bool finishing_ = false;
  gossip::View view_;
  std::deque<Request> requests_;
  std::optional<Duration> renew_in_;  // of the certificate that came since the last tick
  std::optional<Time> renew_at_;
  std::chrono::system_clock::time_point renew_at_wall_;  // renews at whichever comes first
  std::optional<Time> reported_at_;
  int64_t unstarted_before_ = 0;  // leased batches, at the tick before
  bool asked_for_lease_ = false;  // since the last one came, or the last regular report
  bool news_ = false;             // not reported yet
  bool settled_ = false;          // as last reported
};

}  // namespace grapevine::control
