#include "base/tls_link.h"

#include <grpc/grpc.h>
#include <grpc/grpc_security.h>
#include <grpcpp/security/tls_certificate_provider.h>
#include <grpcpp/security/tls_certificate_verifier.h>
#include <grpcpp/security/tls_credentials_options.h>

#include <utility>
#include <vector>

namespace grapevine {
namespace {

// gRPC's C++ credentials are fixed once made; those of its C interface ask again at each handshake.
// Thread-safe: gRPC calls it under a lock of its own.
class AskingServerCredentials final : public ::grpc::ServerCredentials {
 public:
  AskingServerCredentials(TlsIdentitySource source, Clients clients) : source_(std::move(source)) {
    const auto request = clients == Clients::kMustShowOne
                             ? GRPC_SSL_REQUEST_AND_REQUIRE_CLIENT_CERTIFICATE_AND_VERIFY
                             : GRPC_SSL_DONT_REQUEST_CLIENT_CERTIFICATE;
    credentials_ = grpc_ssl_server_credentials_create_with_options(
        grpc_ssl_server_credentials_create_options_using_config_fetcher(request, Fetch, this));
  }
  ~AskingServerCredentials() override { grpc_server_credentials_release(credentials_); }

  void SetAuthMetadataProcessor(
      const std::shared_ptr<::grpc::AuthMetadataProcessor>& /*processor*/) override {}

 private:
  int AddPortToServer(const std::string& address, grpc_server* server) override {
    return grpc_server_add_http2_port(server, address.c_str(), credentials_);
  }

  static grpc_ssl_certificate_config_reload_status Fetch(
      void* self, grpc_ssl_server_certificate_config** config) {
    return static_cast<AskingServerCredentials*>(self)->FetchNew(config);
  }

  grpc_ssl_certificate_config_reload_status FetchNew(grpc_ssl_server_certificate_config** config) {
    std::shared_ptr<const TlsIdentity> now = source_();
    if (now == nullptr) return GRPC_SSL_CERTIFICATE_CONFIG_RELOAD_FAIL;
    if (now == shown_) return GRPC_SSL_CERTIFICATE_CONFIG_RELOAD_UNCHANGED;
    const grpc_ssl_pem_key_cert_pair pair{now->key.c_str(), now->certificate.c_str()};
    // gRPC needs a trusted certificate even if it asks no client for one.
    const std::string& trusted = now->trusted.empty() ? now->certificate : now->trusted;
    *config = grpc_ssl_server_certificate_config_create(trusted.c_str(), &pair, 1);
    shown_ = std::move(now);
    return GRPC_SSL_CERTIFICATE_CONFIG_RELOAD_NEW;
  }

  const TlsIdentitySource source_;
  std::shared_ptr<const TlsIdentity> shown_;
  grpc_server_credentials* credentials_;
};

}  // namespace

std::shared_ptr<::grpc::ServerCredentials> TlsServer(TlsIdentitySource source, Clients clients) {
  return std::make_shared<AskingServerCredentials>(std::move(source), clients);
}

std::shared_ptr<::grpc::ChannelCredentials> TlsClientOfName(const std::string& trusted) {
  return ::grpc::SslCredentials({.pem_root_certs = trusted});
}

std::shared_ptr<::grpc::ChannelCredentials> TlsClientOfAnybody(const TlsIdentity& identity) {
  using namespace ::grpc::experimental;
  TlsChannelCredentialsOptions options;
  options.set_certificate_provider(std::make_shared<StaticDataCertificateProvider>(
      identity.trusted, std::vector<IdentityKeyCertPair>{{identity.key, identity.certificate}}));
  options.watch_root_certs();
  options.watch_identity_key_cert_pairs();
  options.set_certificate_verifier(std::make_shared<NoOpCertificateVerifier>());
  options.set_check_call_host(false);
  options.set_verify_server_certs(true);
  return TlsCredentials(options);
}

std::shared_ptr<::grpc::ChannelCredentials> TlsClientOfStranger() {
  using namespace ::grpc::experimental;
  TlsChannelCredentialsOptions options;
  options.set_certificate_verifier(std::make_shared<NoOpCertificateVerifier>());
  options.set_check_call_host(false);
  options.set_verify_server_certs(false);
  return TlsCredentials(options);
}

std::string UriOf(const std::shared_ptr<const ::grpc::AuthContext>& link) {
  if (link == nullptr || !link->IsPeerAuthenticated()) return "";
  const std::vector<::grpc::string_ref> uris =
      link->FindPropertyValues(GRPC_PEER_URI_PROPERTY_NAME);
  return uris.size() == 1 ? std::string(uris[0].data(), uris[0].size()) : "";
}

}  // namespace grapevine
