#include "operator/authority/authority.h"

#include <utility>

#include "api/identity.h"
#include "base/log.h"
#include "fmt/format.h"

namespace grapevine::authority {
namespace {

using nlohmann::json;

constexpr int kTries = 5;  // in case other replicas write it too
constexpr Duration kRenewal = 3600s;
constexpr Duration kStopPoll = 100ms;

json NewSecret(const std::string& name_space, const AuthorityRecord& record) {
  return {{"apiVersion", "v1"},
          {"kind", "Secret"},
          {"metadata",
           {{"name", kSecretName},
            {"namespace", name_space},
            {"labels", {{"app.kubernetes.io/managed-by", "grapevine"}}}}},
          {"type", "Opaque"},
          {"data", ToSecretData(record)}};
}

// Another replica was faster.
bool IsRace(const absl::Status& status) {
  return absl::IsAborted(status) || absl::IsAlreadyExists(status);
}

}  // namespace

Authority::Authority(controller::ApiClient* client, AuthorityOptions options)
    : client_(client), options_(std::move(options)) {}

Authority::~Authority() { Stop(); }

absl::Status Authority::Load() {
  for (int i = 0; i < kTries; ++i) {
    const absl::StatusOr<bool> loaded = TryToLoad();
    if (!loaded.ok()) {
      return absl::Status(loaded.status().code(),
                          fmt::format("Secret {}/{}: {}", options_.name_space, kSecretName,
                                      std::string(loaded.status().message())));
    }
    if (*loaded) return absl::OkStatus();
  }
  return absl::AbortedError(
      fmt::format("Secret {}/{}: too many conflicting updates", options_.name_space, kSecretName));
}

// False if another replica changed the Secret meanwhile.
absl::StatusOr<bool> Authority::TryToLoad() {
  std::optional<AuthorityRecord> known;
  {
    MutexLock lock(mutex_);
    known = record_;
  }
  absl::StatusOr<json> secret = client_->Get(kSecrets, options_.name_space, kSecretName);
  const bool missing = absl::IsNotFound(secret.status());
  if (!secret.ok() && !missing) return secret.status();
  std::optional<AuthorityRecord> found;
  if (missing) {
    found = known;  // deleted: members still trust the certificates that it signed
  } else {
    absl::StatusOr<AuthorityRecord> read = FromSecret(*secret);
    if (!read.ok()) return read.status();
    found = *std::move(read);
  }
  const absl::StatusOr<AuthorityRecord> renewed = Renewed(found, options_.wall(), options_.times);
  if (!renewed.ok()) return renewed.status();
  absl::Status written;
  if (missing) {
    written = client_->Create(kSecrets, NewSecret(options_.name_space, *renewed)).status();
  } else if (*renewed != *found) {
    (*secret)["data"] = ToSecretData(*renewed);
    written = client_->Update(kSecrets, *secret).status();
  }
  if (IsRace(written)) return false;
  if (!written.ok()) return written;
  MutexLock lock(mutex_);
  if (record_ && record_->current != renewed->current) server_.reset();
  record_ = *renewed;
  return true;
}

void Authority::Start() {
  renewer_ = std::jthread([this](const std::stop_token& stop) {
    Duration waited{};
    while (!stop.stop_requested()) {
      std::this_thread::sleep_for(kStopPoll);
      waited += kStopPoll;
      if (waited < kRenewal) continue;
      waited = {};
      const absl::Status status = Load();
      if (!status.ok()) LogError("the certificate authority: {}", status.ToString());
    }
  });
}

void Authority::Stop() { renewer_ = {}; }

std::string Authority::trusted() const {
  MutexLock lock(mutex_);
  return record_ ? Trusted(*record_) : "";
}

Validity Authority::LeafValidity(api::WallTime now) const {
  return {.from = now - kBackdated, .until = now + options_.leaf_lifetime};
}

absl::StatusOr<MemberCertificate> Authority::Certify(const std::string& request,
                                                     const std::string& uri) {
  AuthorityRecord record;
  {
    MutexLock lock(mutex_);
    if (!record_)
      return absl::FailedPreconditionError("the certificate authority is not loaded yet");
    record = *record_;
  }
  absl::StatusOr<std::string> certificate =
      SignRequest(record.current, request, uri, LeafValidity(options_.wall()));
  if (!certificate.ok()) return certificate.status();
  return MemberCertificate{.certificate = *std::move(certificate),
                           .trusted = Trusted(record),
                           .renew_in = Duration(options_.leaf_lifetime) / 2};
}

absl::StatusOr<KeyAndCertificate> Authority::server() {
  MutexLock lock(mutex_);
  if (!record_) return absl::FailedPreconditionError("the certificate authority is not loaded yet");
  const api::WallTime now = options_.wall();
  if (!server_ || now >= server_->renew_at) {
    absl::StatusOr<KeyAndCertificate> made =
        MakeServer(record_->current, api::kTopologyName, LeafValidity(now));
    if (!made.ok()) return made.status();
    server_ = Leaf{.pair = *std::move(made), .renew_at = now + options_.leaf_lifetime / 2};
  }
  return server_->pair;
}

}  // namespace grapevine::authority
