#include "operator/grpc/topology_service.h"

#include <grpcpp/alarm.h>
#include <grpcpp/grpcpp.h>

#include <algorithm>
#include <atomic>
#include <deque>
#include <map>
#include <utility>

#include "api/topology.grpc.pb.h"
#include "base/deadlock_search.h"
#include "base/grpc_listener.h"
#include "base/log.h"
#include "base/mutex.h"
#include "fmt/format.h"

namespace grapevine::grpc_service {
namespace {

using authority::Judge;
using authority::Verdict;
using coordinator::HubMessage;
using coordinator::WorkerMessage;

constexpr int kKeepaliveMs = 2000;
constexpr int kMinPingIntervalMs = 500;
constexpr Duration kShutdownGrace = 200ms;
constexpr int kMaxIdleMs = 10'000;  // for the TLS handshake, and of a connection without a stream

// Counts the open streams, so that the coordinator can outlive them all. Thread-safe.
class StreamCount {
 public:
  void Add() {
    MutexLock lock(mutex_);
    ++streams_;
  }
  void Remove() {
    MutexLock lock(mutex_);
    if (--streams_ == 0) empty_.NotifyAll();
  }
  void WaitUntilEmpty() {
    MutexLock lock(mutex_);
    while (streams_ > 0) empty_.Wait(mutex_);
  }

 private:
  Mutex mutex_;
  CondVar empty_;
  int64_t streams_ ABSL_GUARDED_BY(mutex_) = 0;
};

using Reactor = ::grpc::ServerBidiReactor<WorkerMessage, HubMessage>;

// The coordinator's end of one stream: a bounded queue of messages to send. The coordinator may
// keep it after the stream has ended. Thread-safe.
class StreamSink final : public coordinator::Sink {
 public:
  StreamSink(::grpc::CallbackServerContext* call, Reactor* stream) : call_(call), stream_(stream) {}

  bool Send(const HubMessage& message) override {
    MutexLock lock(mutex_);
    if (stream_ == nullptr || closing_) return true;
    if (queue_.size() >= TopologyServer::kMaxQueued) return false;
    queue_.push_back(message);
    if (!writing_ && !held_) WriteLocked();
    return true;
  }

  // Messages wait in the queue, until Release.
  void Hold() {
    MutexLock lock(mutex_);
    held_ = true;
  }

  // Sends the messages that waited, after `finish` has completed each of them. If it fails for one,
  // none is sent and the stream ends.
  void Release(const std::function<bool(HubMessage&)>& finish) {
    MutexLock lock(mutex_);
    held_ = false;
    const auto unsent = queue_.begin() + (writing_ ? 1 : 0);
    if (!std::all_of(unsent, queue_.end(), finish)) {
      queue_.erase(unsent, queue_.end());
      closing_ = true;
    }
    if (stream_ != nullptr && !writing_ && !queue_.empty()) WriteLocked();
    FinishIfDrainedLocked();
  }

  // Reads the next message, unless the stream is over.
  void Read(WorkerMessage* message) {
    MutexLock lock(mutex_);
    if (stream_ != nullptr && !finished_) stream_->StartRead(message);
  }

  void Close() override { CloseWith(::grpc::Status::OK); }
  void TurnAway(const std::string& why) override {
    CloseWith({::grpc::StatusCode::UNAVAILABLE, why});
  }
  void CloseWith(const ::grpc::Status& status) {
    MutexLock lock(mutex_);
    if (!closing_) status_ = status;
    closing_ = true;
    // The worker does not read, so the write under way would never end.
    if (stream_ != nullptr && queue_.size() >= TopologyServer::kMaxQueued) call_->TryCancel();
    FinishIfDrainedLocked();
  }

  void OnWritten(bool ok) {
    MutexLock lock(mutex_);
    writing_ = false;
    queue_.pop_front();
    if (!ok) {
      queue_.clear();
      closing_ = true;
    }
    if (!queue_.empty() && !held_) WriteLocked();
    FinishIfDrainedLocked();
  }

  // The worker has closed its end: messages in the queue would reach nobody.
  void OnReadEnded() {
    MutexLock lock(mutex_);
    if (queue_.size() > 1) queue_.erase(queue_.begin() + 1, queue_.end());
    if (!writing_) queue_.clear();
    closing_ = true;
    FinishIfDrainedLocked();
  }

  void Detach() {
    MutexLock lock(mutex_);
    stream_ = nullptr;
  }

 private:
  void WriteLocked() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    writing_ = true;
    stream_->StartWrite(&queue_.front());
  }

  // gRPC allows only one write at a time, and the status only after the last one.
  void FinishIfDrainedLocked() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    if (!closing_ || writing_ || held_ || finished_ || stream_ == nullptr) return;
    finished_ = true;
    stream_->Finish(status_);
  }

  Mutex mutex_;
  ::grpc::CallbackServerContext* const call_;             // lives as long as the stream
  Reactor* stream_ ABSL_GUARDED_BY(mutex_);               // null once it is done
  std::deque<HubMessage> queue_ ABSL_GUARDED_BY(mutex_);  // the first is being written, if any is
  bool writing_ ABSL_GUARDED_BY(mutex_) = false;
  bool held_ ABSL_GUARDED_BY(mutex_) = false;  // no write and no Finish may start
  bool closing_ ABSL_GUARDED_BY(mutex_) = false;
  ::grpc::Status status_ ABSL_GUARDED_BY(mutex_);  // to close with
  bool finished_ ABSL_GUARDED_BY(mutex_) = false;
};

// Streams that have sent nothing yet. Anyone who reaches the port can open any number of them, so
// their time and number are limited. If there are too many, the oldest is closed, since a real
// worker registers at once. Thread-safe.
class Lobby {
 public:
  explicit Lobby(size_t max_silent) : max_silent_(max_silent) {}

  void Enter(coordinator::SessionId session, const std::shared_ptr<StreamSink>& sink) {
    std::shared_ptr<StreamSink> oldest;
    {
      MutexLock lock(mutex_);
      silent_[session] = sink;
      if (silent_.size() <= max_silent_) return;
      oldest = silent_.extract(silent_.begin()).mapped();
    }
    TurnOut(*oldest);
  }
  void Leave(coordinator::SessionId session) {
    MutexLock lock(mutex_);
    silent_.erase(session);
  }
  static void TurnOut(StreamSink& sink) { sink.TurnAway("it has not registered"); }

 private:
  const size_t max_silent_;
  Mutex mutex_;
  std::map<coordinator::SessionId, std::shared_ptr<StreamSink>> silent_ ABSL_GUARDED_BY(mutex_);
};

// Whether the worker is refused for good; after other errors it may try again.
bool Refuses(const absl::Status& verdict) {
  return absl::IsPermissionDenied(verdict) || absl::IsInvalidArgument(verdict);
}

HubMessage RefusedMessage(const absl::Status& why) {
  HubMessage message;
  message.mutable_refused()->set_reason(std::string(why.message()));
  return message;
}

// One worker's stream. Keeps itself alive until gRPC is done with it and no verdict is pending.
// Lives on gRPC's threads, which call one method at a time for reads and one for writes. Verdicts
// come on the judge's threads; while a registration is judged, nothing is read.
class SessionStream final : public Reactor, public std::enable_shared_from_this<SessionStream> {
 public:
  static Reactor* Start(coordinator::Coordinator& coordinator, const TopologyServerOptions& options,
                        Lobby& lobby, StreamCount& count, ::grpc::CallbackServerContext* call) {
    const std::shared_ptr<SessionStream> stream(
        new SessionStream(coordinator, options.judge, lobby, count, call));
    stream->self_ = stream;
    lobby.Enter(stream->session_, stream->sink_);
    stream->patience_.Set(std::chrono::system_clock::now() +
                              std::chrono::duration_cast<std::chrono::system_clock::duration>(
                                  options.first_message_timeout),
                          [sink = stream->sink_](bool over) {
                            if (over) Lobby::TurnOut(*sink);
                          });
    stream->sink_->Read(&stream->message_);
    return stream.get();
  }

  void OnReadDone(bool ok) override {
    if (!std::exchange(spoke_, true)) {
      patience_.Cancel();
      lobby_.Leave(session_);
    }
    if (!ok) {
      sink_->OnReadEnded();
    } else if (judge_ && message_.has_register_()) {
      JudgeRegistration();
    } else if (judge_ && message_.has_renew()) {
      JudgeRenewal();
      sink_->Read(&message_);  // it stays a member meanwhile
    } else {
      coordinator_.OnMessage(session_, message_);
      sink_->Read(&message_);
    }
  }

  void OnWriteDone(bool ok) override { sink_->OnWritten(ok); }

  // While a registration is judged, there is no read that would fail.
  void OnCancel() override { sink_->OnReadEnded(); }

  void OnDone() override {
    lobby_.Leave(session_);
    sink_->Detach();
    coordinator_.OnDisconnect(session_);
    StreamCount& count = count_;
    self_.reset();  // may delete this object
    count.Remove();
  }

 private:
  SessionStream(coordinator::Coordinator& coordinator, const Judge& judge, Lobby& lobby,
                StreamCount& count, ::grpc::CallbackServerContext* call)
      : coordinator_(coordinator),
        judge_(judge),
        lobby_(lobby),
        count_(count),
        sink_(std::make_shared<StreamSink>(call, this)),
        session_(coordinator_.Connect(sink_)) {
    count_.Add();
  }

  // The coordinator does not get the proof: nobody else should see the token.
  void JudgeRegistration() {
    if (member_ != 0) {
      // Otherwise it could renew the certificate of one pod's member with another pod's token.
      LogWarn("the stream of member {} is closed: it registered twice", member_);
      sink_->Close();
      sink_->Read(&message_);
      return;
    }
    const topology::v1::Proof proof =
        std::exchange(*message_.mutable_register_()->mutable_proof(), {});
    who_.set_namespace_(message_.register_().namespace_());
    who_.set_job(message_.register_().job());
    who_.set_pod(message_.register_().pod());
    who_.set_pod_uid(message_.register_().pod_uid());
    judge_(who_, proof,
           [self = shared_from_this()](const Verdict& verdict) { self->OnRegistered(verdict); });
  }

  void JudgeRenewal() {
    if (member_ == 0) {
      LogWarn("a stream is closed: it has no certificate to renew");
      sink_->Close();
    } else if (!renewing_.exchange(true)) {
      judge_(who_, message_.renew().proof(),
             [self = shared_from_this()](const Verdict& verdict) { self->OnRenewed(verdict); });
    }
  }

  void OnRegistered(const Verdict& verdict) {
    if (!verdict.status.ok()) {
      if (Refuses(verdict.status)) {
        sink_->Send(RefusedMessage(verdict.status));
        sink_->Close();
      } else {
        sink_->TurnAway(std::string(verdict.status.message()));
      }
      sink_->Read(&message_);  // until the worker has closed too
      return;
    }
    sink_->Hold();
    coordinator_.OnMessage(session_, message_);
    sink_->Release(
        [&](HubMessage& message) { return !message.has_assign() || Certify(message, verdict); });
    sink_->Read(&message_);
  }

  // Adds the certificate to the coordinator's answer. It is made here, without the coordinator's
  // lock.
  bool Certify(HubMessage& message, const Verdict& verdict) {
    topology::v1::Assign& assign = *message.mutable_assign();
    if (assign.job_uid() != verdict.job_uid) return false;  // another job by now: it tries again
    member_ = assign.member();
    if (!verdict.certify) return true;
    auto certificate = verdict.certify(member_);
    if (certificate.ok()) {
      *assign.mutable_certificate() = std::move(*certificate);
    } else {
      LogError("no certificate for member {}: {}", member_, certificate.status().ToString());
    }
    return certificate.ok();
  }

  // If there is no certificate now, the worker asks again, long before its old one expires.
  void OnRenewed(const Verdict& verdict) {
    renewing_ = false;
    if (Refuses(verdict.status)) {
      sink_->Send(RefusedMessage(verdict.status));
      sink_->Close();
      return;
    }
    absl::StatusOr<topology::v1::Certificate> certificate =
        absl::FailedPreconditionError("workers of its job have no certificates");
    if (!verdict.status.ok()) {
      certificate = verdict.status;
    } else if (verdict.certify) {
      certificate = verdict.certify(member_);
    }
    if (!certificate.ok()) {
      LogWarn("no new certificate for member {}: {}", member_, certificate.status().ToString());
      return;
    }
    HubMessage message;
    *message.mutable_certificate() = std::move(*certificate);
    if (!sink_->Send(message)) sink_->Close();
  }

  coordinator::Coordinator& coordinator_;
  const Judge& judge_;
  Lobby& lobby_;
  StreamCount& count_;
  const std::shared_ptr<StreamSink> sink_;
  const coordinator::SessionId session_;
  std::shared_ptr<SessionStream> self_;  // until gRPC is done with it
  ::grpc::Alarm patience_;               // for its first message
  bool spoke_ = false;
  WorkerMessage message_;
  topology::v1::Register who_;        // as last registered
  coordinator::MemberId member_ = 0;  // as last assigned
  std::atomic<bool> renewing_ = false;
};

class Service final : public topology::v1::Topology::CallbackService {
 public:
  Service(coordinator::Coordinator& coordinator, const TopologyServerOptions& options,
          StreamCount& count)
      : coordinator_(coordinator), options_(options), lobby_(options.max_silent), count_(count) {}

  Reactor* Session(::grpc::CallbackServerContext* call) override {
    return SessionStream::Start(coordinator_, options_, lobby_, count_, call);
  }

 private:
  coordinator::Coordinator& coordinator_;
  const TopologyServerOptions options_;
  Lobby lobby_;
  StreamCount& count_;
};

}  // namespace

class TopologyServer::Running {
 public:
  Running(coordinator::Coordinator& coordinator, const TopologyServerOptions& options)
      : service(coordinator, options, count) {}

  StreamCount count;
  Service service;
  std::unique_ptr<GrpcListener> listener;
  std::shared_ptr<::grpc::ServerCredentials> credentials;  // must outlive the server
  std::unique_ptr<::grpc::Server> server;
};

absl::StatusOr<std::unique_ptr<TopologyServer>> TopologyServer::Start(
    coordinator::Coordinator& coordinator, const TopologyServerOptions& options) {
  EndDeadlockSearch();
  auto running = std::make_unique<Running>(coordinator, options);
  ::grpc::ServerBuilder builder;
  builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_TIME_MS, kKeepaliveMs);
  builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, kKeepaliveMs);
  builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_PERMIT_WITHOUT_CALLS, 1);
  builder.AddChannelArgument(GRPC_ARG_HTTP2_MIN_RECV_PING_INTERVAL_WITHOUT_DATA_MS,
                             kMinPingIntervalMs);
  builder.AddChannelArgument(GRPC_ARG_HTTP2_MAX_PING_STRIKES, 0);
  builder.AddChannelArgument(GRPC_ARG_SERVER_HANDSHAKE_TIMEOUT_MS, kMaxIdleMs);
  builder.AddChannelArgument(GRPC_ARG_MAX_CONNECTION_IDLE_MS, kMaxIdleMs);
  running->credentials = options.identity ? TlsServer(options.identity, Clients::kShowNone)
                                          : ::grpc::InsecureServerCredentials();
  auto listener = GrpcListener::Listen(
      {.address = options.listen, .credentials = running->credentials}, builder);
  if (!listener.ok()) {
    return absl::UnavailableError(fmt::format("the coordinator cannot listen at {}: {}",
                                              options.listen,
                                              std::string(listener.status().message())));
  }
  running->listener = *std::move(listener);
  builder.RegisterService(&running->service);  // which keeps the options, and so `extra_service`
  if (options.extra_service) builder.RegisterService(options.extra_service.get());
  running->server = builder.BuildAndStart();
  if (running->server == nullptr) {
    return absl::UnavailableError(
        fmt::format("the coordinator cannot start its server at {}", options.listen));
  }
  running->listener->Start();
  return std::unique_ptr<TopologyServer>(new TopologyServer(std::move(running)));
}

TopologyServer::TopologyServer(std::unique_ptr<Running> running) : running_(std::move(running)) {}

TopologyServer::~TopologyServer() {
  running_->listener.reset();
  running_->server->Shutdown(std::chrono::system_clock::now() + kShutdownGrace);
  running_->count.WaitUntilEmpty();
}

int TopologyServer::port() const { return running_->listener->port(); }

}  // namespace grapevine::grpc_service
