#include "cli/nodes/head_authority.h"

#include <chrono>
#include <utility>

#include "cli/local/api_server.h"
#include "cli/nodes/join_credentials.h"
#include "operator/authority/authority.h"

namespace grapevine::nodes {

absl::StatusOr<HeadAuthority> LoadOrCreateAuthority(const nlohmann::json& saved_secret,
                                                    const std::string& saved_token) {
  // The token is needed to configure the engine, before the job's own API server exists.
  local::ApiServer scratch;
  if (saved_secret.is_object()) {
    scratch.Create(authority::kSecrets, saved_secret).IgnoreError();  // then Load creates one
  }
  authority::Authority issuer(&scratch, {.name_space = kAuthorityNamespace,
                                         .wall = [] { return std::chrono::system_clock::now(); }});
  if (absl::Status status = issuer.Load(); !status.ok()) return status;
  auto secret = scratch.Get(authority::kSecrets, kAuthorityNamespace, authority::kSecretName);
  if (!secret.ok()) return secret.status();
  (*secret)["metadata"].erase("resourceVersion");
  const std::string certificate = issuer.trusted();
  return HeadAuthority{
      .secret = *std::move(secret),
      .certificate = certificate,
      .token = IsTokenOf(saved_token, certificate) ? saved_token : MakeToken(certificate)};
}

}  // namespace grapevine::nodes
