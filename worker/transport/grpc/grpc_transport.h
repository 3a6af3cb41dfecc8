#pragma once

#include <grpcpp/server.h>
#include <poll.h>

#include <memory>
#include <optional>
#include <set>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/grpc_listener.h"
#include "base/tls_link.h"
#include "worker/transport/grpc/completions.h"
#include "worker/transport/grpc/grpc_link.h"
#include "worker/transport/grpc/hello.h"
#include "worker/transport/transport.h"

namespace grapevine::transport {

// Most streams at a time whose Hello has not arrived yet; more are refused.
inline constexpr int kMaxStrangers = 64;
// Most frames that may wait for one peer. A peer that reaches this is treated as lost; the engine's
// windows keep far below.
inline constexpr size_t kMaxQueuedFrames = 4096;

struct GrpcOptions {
  // host:port; port 0 takes a free one. A range of ports also has those of the pairs' sockets.
  std::string listen = "127.0.0.1:0";
  std::string advertised_host;  // what peers dial; empty: the host of `listen`
  // Limit for a dial until its Hello is answered, and for the first message on an accepted stream.
  Duration greeting_timeout = 2s;
  // The certificate to show to peers, and whom to trust; empty: in clear. If set, a Hello is
  // accepted only if the URI of the peer's certificate (api/identity.h) names the same
  // member, in this namespace.
  TlsIdentitySource identity;
  std::string name_space;
};

// The transport between members that are processes. Each pair opens a bidirectional gRPC stream of
// byte buffers, on which the two introduce themselves. Then the frames move to a socket; see
// PeerStream. If it does not open or is not allowed, they stay on gRPC. One completion queue serves
// the listening and the dialling end. A payload's owner may be released on a thread of gRPC.
//
// The loss of a peer is noticed within milliseconds if it dies (its kernel closes the connection),
// and after 10 s if it is frozen or cut off (keepalive). Malformed messages are reported as
// kRejected, but one over 16 MiB breaks an accepted stream before this end learns why, and is
// reported as kPeerLost.
//
// Lives on the gossip thread, except where Transport says otherwise.
class GrpcTransport final : public Transport {
 public:
  // Listens. Unavailable when it cannot, naming the address. Also sets how the process keeps freed
  // memory, so call it before the memory of the model is allocated.
  static absl::StatusOr<std::unique_ptr<GrpcTransport>> Create(const GrpcOptions& options);
  ~GrpcTransport() override;  // ends every operation under way; takes milliseconds

  const std::string& address() const override { return address_; }
  void SetIdentity(const Identity& identity) override;
  void SetAddress(MemberId peer, const std::string& address) override;
  void Forget(MemberId peer) override;
  void Send(MemberId peer, Frame frame) override;
  void Poll(Time deadline, std::vector<Event>& events) override;
  void Wake() override;
  void AllowConnections(bool allowed) override;
  std::optional<Duration> RoundTrip(MemberId peer) const override;
  std::set<MemberId> TakeProgress() override { return std::exchange(progress_, {}); }
  void SendProgress(MemberId peer) override;
  Traffic traffic() const override;

 private:
  struct Peer {
    std::string address;
    Link* dialled = nullptr;
    Link* accepted = nullptr;
    Link* sender = nullptr;  // frames go out on it while it lives, which keeps their order
    int failed_streams = 0;  // in a row, that broke as they opened; at the dialling end
  };

  explicit GrpcTransport(const GrpcOptions& options)
      : greeting_timeout_(options.greeting_timeout),
        listen_host_(options.listen.substr(0, options.listen.rfind(':'))),
        socket_ports_(options.listen.find('-', listen_host_.size()) == std::string::npos
                          ? "0"
                          : options.listen.substr(listen_host_.size() + 1)),
        tls_identity_(options.identity),
        name_space_(options.name_space) {}

  // Waits for an event, at most until `until`, and handles all that have happened. Returns whether
  // Wake was called.
  bool Await(Time until);
  void Handle(const Link::Tag& tag, bool ok);
  void OnStarted(Link& link, bool ok);
  void OnAccepted(AcceptedLink& link);
  void OnRead(Link& link, bool ok);
  void OnFinished(Link& link);

  void AwaitLink();
  Link* Dial(MemberId to, Peer& peer);
  void Greet(Link& link);
  void OnHello(Link& link);
  Connection::Options ConnectionTo(MemberId member, const std::string& host);
  // OK if the other end's certificate names the sender of its Hello.
  absl::Status CheckCertificate(const Link& link, const Hello& hello) const;

  void JoinSocket(Link& link, const Frame& invitation);
  static bool HasSocket(const Link& link);
  // Advances the link's stream, whose next frame becomes an event. `polled`: what poll() has found.
  void Advance(Link& link, short polled);
  // Bytes have arrived, but not yet all of their frame.
  void NoteArriving(Link& link);
  void NoteProgress(MemberId peer);
  void CountFailure(const Link& link);

  // Handles a broken stream: fetches the reason if there is one, then calls Lose.
  void Broken(Link& link);
  // Closes both links of a peer and reports kPeerLost.
  void Lose(MemberId member, const std::string& reason);
  // Closes the link, tells the other end why if possible, and reports kRejected.
  void Reject(Link& link, const absl::Status& reason);
  void Close(Link& link);
  // Removes the link from its peer. It lives on until its operations have ended.
  void Detach(Link& link);
  void CloseBoth(MemberId member);
  void CloseAll();
  void Release(Link& link);

  Time EarliestGreetingDeadline() const;
  void ExpireGreetings();
  int CountStrangers() const;
  void DropEventsOf(MemberId member);
  void Deliver(Link& link, Frame frame);
  void Report(Event::Kind kind, MemberId peer, std::string reason);

  const Duration greeting_timeout_;
  const std::string listen_host_;
  const std::string socket_ports_;
  const TlsIdentitySource tls_identity_;  // empty: in clear
  const std::string name_space_;
  std::string address_;
  grpc::AsyncGenericService service_;
  std::shared_ptr<grpc::ServerCredentials> credentials_;  // the server asks through them
  std::unique_ptr<Completions> completions_;
  std::unique_ptr<grpc::Server> server_;
  std::unique_ptr<GrpcListener> listener_;

  bool has_identity_ = false;
  Identity identity_;
  bool ending_ = false;
  std::unordered_map<Link*, std::unique_ptr<Link>> links_;
  std::unordered_map<MemberId, Peer> peers_;
  int greeting_ = 0;  // links with a greeting deadline
  std::vector<Event> pending_;
  std::set<MemberId> progress_;
  bool may_connect_ = true;

  // Used within one Await; kept to reuse their memory.
  std::vector<pollfd> awaited_;   // the first is for gRPC's operations, the rest for sockets
  std::vector<Link*> streaming_;  // the link of each
  ByteCounters bytes_;
};

}  // namespace grapevine::transport
