#pragma once

#include <chrono>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "api/object_meta.h"
#include "base/certificate.h"
#include "nlohmann/json.hpp"

namespace grapevine::authority {

inline constexpr std::chrono::minutes kBackdated(5);  // validity starts earlier: clocks differ

// How the authority is renewed. Each worker learns of a new one when its own certificate is
// renewed, which is far more often. A pod is told whom to trust when it is made, so it must not
// stay pending for longer than make_before - use_before.
struct AuthorityTimes {
  std::chrono::seconds lifetime = std::chrono::hours(24 * 365);
  std::chrono::seconds make_before = std::chrono::hours(24 * 60);  // before the end: make the next
  std::chrono::seconds use_before = std::chrono::hours(24 * 30);   // before the end: use the next
};

// What the operator keeps of its certificate authority: PEM texts.
struct AuthorityRecord {
  KeyAndCertificate current;              // signs
  std::optional<KeyAndCertificate> next;  // is trusted already, and will sign
  std::string previous;                   // is still trusted; empty for none

  bool operator==(const AuthorityRecord&) const = default;
};

// All trusted certificates, as one text.
std::string Trusted(const AuthorityRecord& record);

// `record` as it should be at `now`, renewed if it is time; a new one if there is none. Pure,
// except that keys are random.
absl::StatusOr<AuthorityRecord> Renewed(const std::optional<AuthorityRecord>& record,
                                        api::WallTime now, const AuthorityTimes& times);

// To and from the field `data` of a Secret. The error InvalidArgument names the wrong entry. Each
// release reads what every earlier one has written, and refuses a later version.
nlohmann::json ToSecretData(const AuthorityRecord& record);
absl::StatusOr<AuthorityRecord> FromSecret(const nlohmann::json& secret);

}  // namespace grapevine::authority
