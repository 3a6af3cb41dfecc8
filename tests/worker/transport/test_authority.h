#pragma once

#include <chrono>
#include <memory>
#include <string>

#include "api/identity.h"
#include "base/certificate.h"
#include "base/check.h"
#include "base/tls_identity.h"

namespace grapevine::transport {

// A certificate authority of a test's own. Immutable.
class TestAuthority {
 public:
  TestAuthority() {
    const auto now = std::chrono::system_clock::now();
    auto made =
        MakeAuthority({.from = now - std::chrono::hours(2), .until = now + std::chrono::hours(24)});
    GRAPEVINE_CHECK(made.ok());
    authority_ = *std::move(made);
  }

  const std::string& trusted() const { return authority_.certificate; }

  // With a key of its own, for so long from now: into the past where it is less than zero.
  std::shared_ptr<const TlsIdentity> Identify(const std::string& uri,
                                              std::chrono::seconds lifetime) const {
    const auto now = std::chrono::system_clock::now();
    const auto key = MakeKey();
    GRAPEVINE_CHECK(key.ok());
    const auto certificate =
        SignRequest(authority_, *MakeRequest(*key), uri,
                    {.from = now - std::chrono::hours(1), .until = now + lifetime});
    GRAPEVINE_CHECK(certificate.ok());
    return std::make_shared<const TlsIdentity>(
        TlsIdentity{.key = *key, .certificate = *certificate, .trusted = trusted()});
  }
  std::shared_ptr<const TlsIdentity> Member(
      uint64_t id, const std::string& job_uid = "job",
      std::chrono::seconds lifetime = std::chrono::hours(1)) const {
    return Identify(api::MemberUri("ns", job_uid, id), lifetime);
  }

 private:
  KeyAndCertificate authority_;
};

}  // namespace grapevine::transport
