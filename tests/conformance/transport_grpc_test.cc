#include "base/check.h"
#include "base/mutex.h"
#include "tests/conformance/transport_conformance.h"
#include "tests/worker/transport/test_authority.h"
#include "worker/transport/grpc/grpc_transport.h"

namespace grapevine::transport {
namespace {

TransportNetwork::MakeEndpoint OpenNetwork() {
  return [] {
    auto transport = GrpcTransport::Create({.greeting_timeout = 60s});
    GRAPEVINE_CHECK(transport.ok());
    return std::unique_ptr<Transport>(*std::move(transport));
  };
}

// As where nothing but gRPC's port may be reached.
TransportNetwork::MakeEndpoint OpenGrpcAlone() {
  return [make = OpenNetwork()] {
    auto transport = make();
    transport->AllowConnections(false);
    return transport;
  };
}

// Each end gets a certificate for whoever it says to be, as the coordinator would give it one.
class CertifiedTransport final : public Transport {
 public:
  explicit CertifiedTransport(std::shared_ptr<const TestAuthority> authority)
      : authority_(std::move(authority)), shown_(std::make_shared<Shown>()) {
    shown_->identity = authority_->Member(0);
    auto transport = GrpcTransport::Create({.greeting_timeout = 60s,
                                            .identity =
                                                [shown = shown_] {
                                                  MutexLock lock(shown->mutex);
                                                  return shown->identity;
                                                },
                                            .name_space = "ns"});
    GRAPEVINE_CHECK(transport.ok());
    transport_ = *std::move(transport);
  }

  const std::string& address() const override { return transport_->address(); }
  void SetIdentity(const Identity& identity) override {
    {
      MutexLock lock(shown_->mutex);
      shown_->identity = authority_->Member(identity.member, identity.job_uid);
    }
    transport_->SetIdentity(identity);
  }
  void SetAddress(MemberId peer, const std::string& address) override {
    transport_->SetAddress(peer, address);
  }
  void Forget(MemberId peer) override { transport_->Forget(peer); }
  void Send(MemberId peer, Frame frame) override { transport_->Send(peer, std::move(frame)); }
  void Poll(Time deadline, std::vector<Event>& events) override {
    transport_->Poll(deadline, events);
  }
  void Wake() override { transport_->Wake(); }
  Traffic traffic() const override { return transport_->traffic(); }

 private:
  struct Shown {
    Mutex mutex;
    std::shared_ptr<const TlsIdentity> identity ABSL_GUARDED_BY(mutex);
  };

  const std::shared_ptr<const TestAuthority> authority_;
  const std::shared_ptr<Shown> shown_;
  std::unique_ptr<GrpcTransport> transport_;
};

TransportNetwork::MakeEndpoint OpenEncryptedNetwork() {
  return [authority = std::make_shared<const TestAuthority>()] {
    return std::unique_ptr<Transport>(std::make_unique<CertifiedTransport>(authority));
  };
}

INSTANTIATE_TEST_SUITE_P(
    Grpc, TransportConformance,
    ::testing::Values(TransportNetwork{.name = "Grpc", .open = OpenNetwork},
                      TransportNetwork{.name = "GrpcAlone", .open = OpenGrpcAlone},
                      TransportNetwork{.name = "Encrypted", .open = OpenEncryptedNetwork}));

}  // namespace
}  // namespace grapevine::transport
