#include "worker/transport/grpc/grpc_transport.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "api/identity.h"
#include "base/deadlock_search.h"
#include "base/log.h"
#include "base/tcp_address.h"
#include "worker/transport/grpc/frame_bytes.h"
#include "worker/transport/grpc/stream_settings.h"

namespace grapevine::transport {
namespace {

// After this many, frames stay on gRPC: something on the way lets streams open but no data through.
constexpr int kMostFailedStreams = 3;

// A short queue on a slow link drops packets several times in a row, and TCP then waits for
// seconds.
constexpr Duration kUnacknowledged = 10s;
constexpr Duration kProgressEvery = 250ms;

Time Now() { return std::chrono::steady_clock::now(); }

void WarnOfGrpc(MemberId peer) {
  LogWarn(
      "cannot open a TCP connection to member {}; falling back to gRPC, which is slower. Check "
      "that workers can reach each other on all ports",
      peer);
}

}  // namespace

absl::StatusOr<std::unique_ptr<GrpcTransport>> GrpcTransport::Create(const GrpcOptions& options) {
  if (!options.listen.contains(':')) {
    return absl::InvalidArgumentError(
        fmt::format("the listen address must be host:port, got '{}'", options.listen));
  }
  KeepFreedMemory();
  WaitApart();
  EndDeadlockSearch();
  std::unique_ptr<GrpcTransport> transport(new GrpcTransport(options));
  grpc::ServerBuilder builder;
  ConfigurePeerServer(builder);
  transport->credentials_ = options.identity ? TlsServer(options.identity, Clients::kMustShowOne)
                                             : grpc::InsecureServerCredentials();
  auto listener = GrpcListener::Listen({.address = options.listen,
                                        .credentials = transport->credentials_,
                                        .patience = kUnacknowledged},
                                       builder);
  if (!listener.ok()) {
    return absl::UnavailableError(fmt::format("cannot listen on {}: {}", options.listen,
                                              std::string(listener.status().message())));
  }
  transport->listener_ = *std::move(listener);
  builder.RegisterAsyncGenericService(&transport->service_);
  auto queue = builder.AddCompletionQueue();
  transport->server_ = builder.BuildAndStart();
  transport->completions_ = std::make_unique<Completions>(std::move(queue));
  if (transport->server_ == nullptr) {
    return absl::UnavailableError(fmt::format("cannot serve at {}", options.listen));
  }
  transport->listener_->Start();
  const std::string& host =
      options.advertised_host.empty() ? transport->listen_host_ : options.advertised_host;
  transport->address_ = HostPort(host, transport->listener_->port());
  transport->AwaitLink();
  return transport;
}

GrpcTransport::~GrpcTransport() {
  ending_ = true;
  listener_.reset();
  CloseAll();
  if (server_ != nullptr) server_->Shutdown(std::chrono::system_clock::now());
  // Wait for the operations under way. Links start no others now, but a call that gRPC accepts only
  // now still has to be closed.
  while (!links_.empty()) Await(Time::max());
}

void GrpcTransport::SetIdentity(const Identity& identity) {
  CloseAll();
  identity_ = identity;
  has_identity_ = true;
}

void GrpcTransport::SetAddress(MemberId member, const std::string& address) {
  Peer& peer = peers_[member];
  if (peer.address == address) return;
  // A stream that the peer opened while it had no address here stays as it is.
  const bool changed = !peer.address.empty();
  peer.address = address;
  if (!changed) return;
  CloseBoth(member);
  DropEventsOf(member);
}

void GrpcTransport::Forget(MemberId member) {
  const auto it = peers_.find(member);
  if (it == peers_.end()) return;
  it->second.address.clear();
  CloseBoth(member);
  DropEventsOf(member);
  peers_.erase(member);
}

void GrpcTransport::Send(MemberId member, Frame frame) {
  const auto it = peers_.find(member);
  if (it == peers_.end() || !has_identity_) {
    Report(Event::Kind::kPeerLost, member, "its address is unknown");
    return;
  }
  Peer& peer = it->second;
  if (peer.sender == nullptr) {
    if (peer.accepted == nullptr && peer.address.empty()) {
      Report(Event::Kind::kPeerLost, member, "its address is unknown");
      return;
    }
    peer.sender = peer.accepted != nullptr ? peer.accepted : Dial(member, peer);
  }
  Link& link = *peer.sender;
  if (link.queue.size() + link.stream.queued() >= kMaxQueuedFrames) {
    Lose(member, fmt::format("more than {} frames are queued for it", kMaxQueuedFrames));
  } else {
    link.stream.Send(std::move(frame));
  }
}

void GrpcTransport::Poll(Time deadline, std::vector<Event>& events) {
  while (pending_.empty()) {
    const Time greeted_by = EarliestGreetingDeadline();
    // Checked in each round: a steady flow of events must not put off this deadline.
    if (greeted_by != Time::max() && greeted_by <= Now()) {
      ExpireGreetings();
      continue;
    }
    if (Await(std::min(deadline, greeted_by)) || deadline <= Now()) break;
  }
  for (Event& event : pending_) events.push_back(std::move(event));
  pending_.clear();
}

bool GrpcTransport::Await(Time until) {
  awaited_.assign({{.fd = completions_->descriptor(), .events = POLLIN, .revents = 0}});
  streaming_.assign({nullptr});
  const Time now = Now();
  for (const auto& [link, owned] : links_) {
    if (!HasSocket(*link)) continue;
    const auto [awaited, by] = link->stream.Awaited(now);
    until = std::min(until, by);
    awaited_.push_back(awaited);
    streaming_.push_back(link);
  }
  const Duration wait = until <= now ? 0s : std::min<Duration>(until - now, 1000s);
  const timespec limit{.tv_sec = wait / 1s, .tv_nsec = (wait % 1s).count()};
  ppoll(awaited_.data(), awaited_.size(), &limit, nullptr);
  Completions::News news;
  if (awaited_[0].revents != 0) news = completions_->Take();
  for (const auto& [tag, ok] : news.ended) Handle(*static_cast<Link::Tag*>(tag), ok);
  for (size_t i = 1; i < streaming_.size(); ++i) {
    Link* const link = streaming_[i];
    // Handling an earlier event may have closed it.
    if (links_.contains(link) && HasSocket(*link)) Advance(*link, awaited_[i].revents);
  }
  return news.woken;
}

void GrpcTransport::Wake() { completions_->Wake(); }

void GrpcTransport::AllowConnections(bool allowed) {
  if (std::exchange(may_connect_, allowed) == allowed) return;
  std::vector<MemberId> closed;
  for (const auto& [member, peer] : peers_) {
    if (peer.dialled != nullptr || peer.accepted != nullptr) closed.push_back(member);
  }
  for (const MemberId member : closed) Lose(member, "the job's transport has changed");
}

std::optional<Duration> GrpcTransport::RoundTrip(MemberId peer) const {
  const auto found = peers_.find(peer);
  const Link* const link = found == peers_.end() ? nullptr : found->second.sender;
  return link == nullptr ? std::nullopt : link->stream.RoundTrip();
}

Connection::Options GrpcTransport::ConnectionTo(MemberId member, const std::string& host) {
  return {.host = host,
          .ports = socket_ports_,
          .identity = tls_identity_ ? tls_identity_() : nullptr,
          .peer_uri = api::MemberUri(name_space_, identity_.job_uid, member),
          .traffic = &bytes_};
}

Traffic GrpcTransport::traffic() const {
  return {.bytes_sent = bytes_.sent.load(std::memory_order_relaxed),
          .bytes_received = bytes_.received.load(std::memory_order_relaxed)};
}

void GrpcTransport::Handle(const Link::Tag& tag, bool ok) {
  Link& link = *tag.link;
  link.Ended(tag.operation);
  if (link.state == Link::State::kClosed) {
    Release(link);
    return;
  }
  switch (tag.operation) {
    case Link::Operation::kStart:
      OnStarted(link, ok);
      break;
    case Link::Operation::kRead:
      OnRead(link, ok);
      break;
    case Link::Operation::kWrite:
      // A failed write leaves the stream dead, which the read under way reports.
      if (ok && link.state == Link::State::kOpen) link.WriteNext();
      break;
    case Link::Operation::kFinish:
      OnFinished(link);
      break;
  }
}

void GrpcTransport::OnStarted(Link& link, bool ok) {
  if (!link.dialled) {
    if (!ok || ending_) {
      Close(link);
      return;
    }
    AwaitLink();
    OnAccepted(static_cast<AcceptedLink&>(link));
    return;
  }
  if (!ok) {
    Broken(link);
    return;
  }
  link.state = Link::State::kGreeting;
  Greet(link);
  link.Read();
}

void GrpcTransport::OnAccepted(AcceptedLink& link) {
  grpc::Status refusal;
  if (link.method() != kExchangeMethod) {
    refusal = {grpc::StatusCode::UNIMPLEMENTED, "this port serves only exchanges between workers"};
  } else if (!has_identity_) {
    refusal = {grpc::StatusCode::UNAVAILABLE, "not a member of a job yet"};
  } else if (CountStrangers() >= kMaxStrangers) {
    refusal = {grpc::StatusCode::UNAVAILABLE, "too many streams without a Hello"};
  }
  if (!refusal.ok()) {
    link.state = Link::State::kClosed;
    link.Finish(refusal);
    return;
  }
  link.state = Link::State::kGreeting;
  link.greeting_deadline = Now() + greeting_timeout_;
  ++greeting_;
  link.Read();
}

void GrpcTransport::OnRead(Link& link, bool ok) {
  if (!ok) {
    Broken(link);
    return;
  }
  if (link.state == Link::State::kGreeting) {
    OnHello(link);
    return;
  }
  absl::StatusOr<Frame> frame = ToFrame(link.received());
  if (!frame.ok()) {
    Reject(link, frame.status());
    return;
  }
  const uint32_t payload_bytes = frame->header.payload_bytes;
  if (const absl::Status status = link.defragmenter.Add(*frame); !status.ok()) {
    return Reject(link, status);
  }
  if (frame->header.kind == wire::Kind::kFragment) {
    bytes_.received.fetch_add(payload_bytes, std::memory_order_relaxed);
    NoteArriving(link);
  } else if (frame->header.kind == wire::Kind::kProgress) {
    NoteProgress(link.peer);
  } else if (frame->header.kind == wire::Kind::kStreamInvitation) {
    JoinSocket(link, *frame);
  } else if (frame->header.kind == wire::Kind::kStreamBegins) {
    const absl::Status status = link.stream.OnBegins();
    if (!status.ok()) return Lose(link.peer, std::string(status.message()));
  } else {
    bytes_.received.fetch_add(wire::HeaderBytes(frame->header.kind) + payload_bytes,
                              std::memory_order_relaxed);
    Deliver(link, *std::move(frame));
  }
  link.Read();
}

void GrpcTransport::OnFinished(Link& link) {
  const MemberId peer = link.peer;
  const grpc::Status status = link.status();
  Close(link);
  if (status.error_code() == grpc::StatusCode::RESOURCE_EXHAUSTED) {
    CloseBoth(peer);
    Report(Event::Kind::kRejected, peer, status.error_message());
    return;
  }
  Lose(peer, status.ok() ? "the peer closed the stream" : status.error_message());
}

void GrpcTransport::AwaitLink() {
  auto link = std::make_unique<AcceptedLink>(service_, completions_->queue(), bytes_);
  Link* raw = link.get();
  links_[raw] = std::move(link);
  raw->Start();
}

Link* GrpcTransport::Dial(MemberId to, Peer& peer) {
  const auto credentials =
      tls_identity_ ? TlsClientOfAnybody(*tls_identity_()) : grpc::InsecureChannelCredentials();
  auto link =
      std::make_unique<DialledLink>(to, peer.address, credentials, completions_->queue(), bytes_);
  Link* raw = link.get();
  links_[raw] = std::move(link);
  peer.dialled = raw;
  raw->greeting_deadline = Now() + greeting_timeout_;
  ++greeting_;
  raw->Start();
  return raw;
}

void GrpcTransport::Greet(Link& link) {
  const Hello hello{.sender = identity_, .receiver = link.peer};
  link.Write(ToByteBuffer(EncodeHello(hello)));
}

void GrpcTransport::OnHello(Link& link) {
  // One byte more than the longest Hello, so that a longer message is rejected.
  const std::vector<std::byte> bytes = FirstBytes(link.received(), kMaxHelloBytes + 1);
  const absl::StatusOr<Hello> hello = DecodeHello(bytes);
  // The certificate first: only a member of the job may learn from a refusal what this end is.
  absl::Status verdict = hello.ok() ? CheckCertificate(link, *hello) : hello.status();
  if (verdict.ok()) verdict = CheckHello(*hello, identity_);
  if (verdict.ok() && link.dialled && hello->sender.member != link.peer) {
    verdict = absl::FailedPreconditionError(
        fmt::format("the peer must be member {}, got member {}", link.peer, hello->sender.member));
  }
  if (!verdict.ok()) {
    Reject(link, verdict);
    return;
  }
  if (!link.dialled) {
    const MemberId member = hello->sender.member;
    const auto it = peers_.find(member);
    // A peer that opens a second stream has given up the first.
    if (it != peers_.end() && it->second.accepted != nullptr) {
      Lose(member, "the peer opened a new stream");
    }
    link.peer = member;
    peers_[member].accepted = &link;
    Greet(link);
  }
  --greeting_;
  link.state = Link::State::kOpen;
  link.Read();
  if (!link.dialled && may_connect_) link.stream.Invite(ConnectionTo(link.peer, listen_host_));
  if (!link.writing()) link.WriteNext();
}

void GrpcTransport::JoinSocket(Link& link, const Frame& invitation) {
  if (!may_connect_ || !link.dialled) return;
  if (peers_[link.peer].failed_streams >= kMostFailedStreams) return WarnOfGrpc(link.peer);
  // Dials the address that the link comes from: an invitation cannot make this end dial another.
  link.stream.Join(ConnectionTo(link.peer, HostOfGrpcPeer(link.Address())), invitation);
}

bool GrpcTransport::HasSocket(const Link& link) {
  return link.state == Link::State::kOpen && link.stream.state() != PeerStream::State::kOnGrpc;
}

void GrpcTransport::Advance(Link& link, short polled) {
  auto frame = link.stream.Advance(/*ready=*/polled != 0);
  if (absl::IsInvalidArgument(frame.status())) return Reject(link, frame.status());
  if (!frame.ok()) {
    CountFailure(link);
    return Lose(link.peer, std::string(frame.status().message()));
  }
  if (frame->has_value()) return Deliver(link, **std::move(frame));
  if (link.dialled && !HasSocket(link)) WarnOfGrpc(link.peer);
  if (link.stream.state() == PeerStream::State::kOnSocket && (polled & POLLIN) != 0)
    NoteArriving(link);
}

void GrpcTransport::NoteArriving(Link& link) {
  const Time now = Now();
  link.arrives_since = std::min(link.arrives_since, now);
  if (now - link.arrives_since < kProgressEvery) return;
  link.arrives_since = now;
  NoteProgress(link.peer);
  SendProgress(link.peer);
}

void GrpcTransport::NoteProgress(MemberId peer) {
  if (progress_.insert(peer).second) Wake();
}

void GrpcTransport::SendProgress(MemberId peer) {
  const auto found = peers_.find(peer);
  if (found == peers_.end()) return;
  Link* const link =
      found->second.sender != nullptr ? found->second.sender : found->second.accepted;
  if (link == nullptr) return;
  // Frames that are still on their way show the peer as much.
  if (!link->queue.empty() || link->stream.queued() > 0) return;
  const Time now = Now();
  if (now - link->progress_sent_at < kProgressEvery / 2) return;
  link->progress_sent_at = now;
  link->stream.Send({.header = {.kind = wire::Kind::kProgress}, .payload = {}});
}

void GrpcTransport::CountFailure(const Link& link) {
  if (!link.dialled || !HasSocket(link)) return;
  int& failed = peers_[link.peer].failed_streams;
  failed = link.stream.is_new(Now()) ? failed + 1 : 0;
}

absl::Status GrpcTransport::CheckCertificate(const Link& link, const Hello& hello) const {
  if (!tls_identity_) return absl::OkStatus();
  const std::string found = link.Uri();
  if (found == api::MemberUri(name_space_, identity_.job_uid, hello.sender.member)) {
    return absl::OkStatus();
  }
  return absl::FailedPreconditionError(fmt::format("its certificate is for '{}'", found));
}

void GrpcTransport::Broken(Link& link) {
  CountFailure(link);
  // Frames that were sent before the end can still be read.
  const bool reads = link.stream.state() == PeerStream::State::kOnSocket;
  for (size_t i = 0; reads && i < kMaxQueuedFrames; ++i) {
    auto frame = link.stream.Advance(/*ready=*/true);
    if (!frame.ok() || !frame->has_value()) break;
    Deliver(link, **std::move(frame));
  }
  if (!link.dialled) {
    const MemberId peer = link.peer;
    Close(link);
    if (peer != 0) Lose(peer, "the peer closed the stream");
    return;
  }
  if (link.Greets()) --greeting_;
  link.state = Link::State::kEnding;
  link.Finish(grpc::Status());  // comes with the other end's reason
}

void GrpcTransport::Lose(MemberId member, const std::string& reason) {
  CloseBoth(member);
  Report(Event::Kind::kPeerLost, member, reason);
}

void GrpcTransport::Reject(Link& link, const absl::Status& reason) {
  const MemberId member = link.peer;
  if (!link.dialled && !link.writing()) {
    Detach(link);
    link.Finish({grpc::StatusCode::FAILED_PRECONDITION, std::string(reason.message())});
  } else {
    Close(link);
  }
  CloseBoth(member);
  Report(Event::Kind::kRejected, member, std::string(reason.message()));
}

void GrpcTransport::Close(Link& link) {
  if (link.state == Link::State::kClosed) return;
  Detach(link);
  if (link.idle()) {
    Release(link);
  } else {
    link.Cancel();
  }
}

void GrpcTransport::Detach(Link& link) {
  if (link.Greets()) --greeting_;
  link.state = Link::State::kClosed;
  link.queue.clear();
  link.stream.Close();
  const auto it = peers_.find(link.peer);
  if (it == peers_.end()) return;
  Peer& peer = it->second;
  if (peer.dialled == &link) peer.dialled = nullptr;
  if (peer.accepted == &link) peer.accepted = nullptr;
  if (peer.sender == &link) peer.sender = nullptr;
  const bool linked = peer.dialled != nullptr || peer.accepted != nullptr;
  if (!linked && peer.address.empty()) peers_.erase(it);
}

void GrpcTransport::CloseBoth(MemberId member) {
  const auto it = peers_.find(member);
  if (it == peers_.end()) return;
  // The first Close may erase the peer.
  for (Link* link : {it->second.dialled, it->second.accepted}) {
    if (link != nullptr) Close(*link);
  }
}

void GrpcTransport::CloseAll() {
  std::vector<Link*> links;
  for (const auto& [link, owned] : links_) {
    // The link that waits for the next caller serves the next identity too.
    if (link->dialled || link->state != Link::State::kStarting) links.push_back(link);
  }
  for (Link* link : links) Close(*link);
  pending_.clear();
}

void GrpcTransport::Release(Link& link) {
  if (link.idle()) links_.erase(&link);
}

Time GrpcTransport::EarliestGreetingDeadline() const {
  Time earliest = Time::max();
  if (greeting_ == 0) return earliest;
  for (const auto& [link, owned] : links_) {
    if (link->Greets()) earliest = std::min(earliest, link->greeting_deadline);
  }
  return earliest;
}

void GrpcTransport::ExpireGreetings() {
  if (greeting_ == 0) return;
  const Time now = Now();
  std::vector<Link*> late;
  for (const auto& [link, owned] : links_) {
    if (link->Greets() && link->greeting_deadline <= now) late.push_back(link);
  }
  for (Link* link : late) {
    if (link->dialled) {
      Lose(link->peer, "no answer");
    } else {
      Reject(*link, absl::DeadlineExceededError("no Hello was received"));
    }
  }
}

int GrpcTransport::CountStrangers() const {
  return static_cast<int>(std::count_if(links_.begin(), links_.end(), [](const auto& entry) {
    return !entry.first->dialled && entry.first->state == Link::State::kGreeting;
  }));
}

void GrpcTransport::DropEventsOf(MemberId member) {
  std::erase_if(pending_, [member](const Event& event) { return event.peer == member; });
}

void GrpcTransport::Deliver(Link& link, Frame frame) {
  link.arrives_since = Time::max();
  if (frame.header.kind == wire::Kind::kProgress) return NoteProgress(link.peer);
  pending_.push_back(
      {.kind = Event::Kind::kFrame, .peer = link.peer, .frame = std::move(frame), .reason = {}});
}

void GrpcTransport::Report(Event::Kind kind, MemberId peer, std::string reason) {
  pending_.push_back({.kind = kind, .peer = peer, .frame = {}, .reason = std::move(reason)});
}

}  // namespace grapevine::transport
