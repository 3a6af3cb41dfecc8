#pragma once

#include <chrono>
#include <cstddef>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace grapevine {

// Keys, certificates and certificate requests, as PEM texts: only X.509 with ECDSA on P-256 and
// SHA-256. The functions are pure, except that keys and serial numbers are random. No error
// contains any part of a private key. A signature takes 0.1 ms.

struct KeyAndCertificate {
  std::string key;
  std::string certificate;

  bool operator==(const KeyAndCertificate&) const = default;
};

struct Validity {
  std::chrono::system_clock::time_point from;
  std::chrono::system_clock::time_point until;  // a fraction of a second is dropped
};

inline constexpr size_t kMaxPemBytes = 16 << 10;  // a longer text is rejected

absl::StatusOr<std::string> MakeKey();

// A request for a certificate for that key. It proves that the sender has the key, and has no name
// in it, since the signer decides on the name.
absl::StatusOr<std::string> MakeRequest(const std::string& key);

// A new authority with its own certificate. It can sign certificates, but not other authorities.
absl::StatusOr<KeyAndCertificate> MakeAuthority(const Validity& validity);

// The DNS name that a client expects of a member. Each member's certificate has it beside the
// member's URI, since gRPC's server logs an error when it is asked for another name.
inline constexpr char kMemberDnsName[] = "member.grapevine.dev";

// A certificate for both ends of a link, with the name `uri`, which may have only letters, digits
// and :/._- in it. InvalidArgument unless the request is complete, of the right kind and signed
// with its key.
absl::StatusOr<std::string> SignRequest(const KeyAndCertificate& authority,
                                        std::string_view request, const std::string& uri,
                                        const Validity& validity);
// Only the checks that SignRequest makes of the request.
absl::Status CheckRequest(std::string_view request);

// A new key, and a certificate for a server that clients know by this DNS name.
absl::StatusOr<KeyAndCertificate> MakeServer(const KeyAndCertificate& authority,
                                             const std::string& dns_name, const Validity& validity);

// A self-signed certificate, for an end that needs one before an authority has signed for it.
// No peer trusts it.
absl::StatusOr<std::string> SignOneself(const std::string& key, const Validity& validity);

// The validity of the first certificate in the text.
absl::StatusOr<Validity> ValidityOf(std::string_view certificate);

// FailedPrecondition if the certificate is for another key.
absl::Status CheckPair(const KeyAndCertificate& pair);

}  // namespace grapevine
