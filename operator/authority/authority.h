#pragma once

#include <functional>
#include <optional>
#include <string>
#include <thread>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "api/object_meta.h"
#include "base/clock.h"
#include "base/mutex.h"
#include "operator/authority/authority_record.h"
#include "operator/controller/api_client.h"

namespace grapevine::authority {

inline constexpr char kSecretName[] = "grapevine-authority";
inline const controller::Resource kSecrets = {"", "v1", "secrets"};

struct AuthorityOptions {
  std::string name_space;               // of the Secret: the operator's own
  std::function<api::WallTime()> wall;  // the time now
  AuthorityTimes times;
  std::chrono::seconds leaf_lifetime = std::chrono::hours(24);  // of the certificates that it signs
};

// A certificate for one member and the authorities that it should trust. PEM texts.
struct MemberCertificate {
  std::string certificate;
  std::string trusted;
  Duration renew_in{};  // when to ask for a new one
};

// The operator's certificate authority, kept in a Secret that the replicas share: the first one
// makes it, the others read it. Only the leader has one of these objects. Keys are never logged.
// Thread-safe; only Load and the thread that Start makes call the API server.
class Authority {
 public:
  // `client` must outlive it.
  Authority(controller::ApiClient* client, AuthorityOptions options);
  ~Authority();

  // Reads the Secret or makes it, and renews the authority when it is time. InvalidArgument if the
  // Secret holds something else. REQUIRES for all methods below: Load has succeeded once.
  absl::Status Load();
  // Calls Load every hour, until Stop.
  void Start();
  void Stop();

  // The authorities that workers should trust, as PEM text.
  std::string trusted() const;

  // Signs a member's certificate request, for the name `uri`. InvalidArgument as SignRequest.
  absl::StatusOr<MemberCertificate> Certify(const std::string& request, const std::string& uri);

  // The key and certificate of the topology port; new ones after half of their lifetime.
  absl::StatusOr<KeyAndCertificate> server();

 private:
  struct Leaf {
    KeyAndCertificate pair;
    api::WallTime renew_at;
  };

  absl::StatusOr<bool> TryToLoad();
  Validity LeafValidity(api::WallTime now) const;

  controller::ApiClient* const client_;
  const AuthorityOptions options_;

  mutable Mutex mutex_;
  std::optional<AuthorityRecord> record_ ABSL_GUARDED_BY(mutex_);
  std::optional<Leaf> server_ ABSL_GUARDED_BY(mutex_);
  std::jthread renewer_;
};

}  // namespace grapevine::authority
