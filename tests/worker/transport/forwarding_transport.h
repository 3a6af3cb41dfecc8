#pragma once

#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "worker/transport/transport.h"

namespace grapevine::transport {

// Passes everything on, for those that look at a part of it or change it.
class ForwardingTransport : public Transport {
 public:
  explicit ForwardingTransport(Transport& real) : real_(real) {}

  const std::string& address() const override { return real_.address(); }
  void SetIdentity(const Identity& identity) override { real_.SetIdentity(identity); }
  void SetAddress(MemberId peer, const std::string& address) override {
    real_.SetAddress(peer, address);
  }
  void Forget(MemberId peer) override { real_.Forget(peer); }
  void Send(MemberId peer, Frame frame) override { real_.Send(peer, std::move(frame)); }
  void Poll(Time deadline, std::vector<Event>& events) override { real_.Poll(deadline, events); }
  void Wake() override { real_.Wake(); }
  void AllowConnections(bool allowed) override { real_.AllowConnections(allowed); }
  std::optional<Duration> RoundTrip(MemberId peer) const override { return real_.RoundTrip(peer); }
  std::set<MemberId> TakeProgress() override { return real_.TakeProgress(); }
  void SendProgress(MemberId peer) override { real_.SendProgress(peer); }
  Traffic traffic() const override { return real_.traffic(); }

 private:
  Transport& real_;
};

}  // namespace grapevine::transport
