#pragma once

#include <grpcpp/security/auth_context.h>
#include <grpcpp/security/credentials.h>
#include <grpcpp/security/server_credentials.h>

#include <memory>
#include <string>

#include "base/tls_identity.h"

namespace grapevine {

enum class Clients { kShowNone, kMustShowOne };

// Credentials for a server. A new identity of `source` is used from the next handshake on and does
// not affect open streams; gRPC offers that only for files or through its C interface, as here. The
// first identity must exist when the server starts. The credentials must outlive the server, which
// calls `source` through them.
std::shared_ptr<::grpc::ServerCredentials> TlsServer(TlsIdentitySource source, Clients clients);

// Credentials for a client that presents no certificate. The server's certificate must have the DNS
// name that the client connects to, or the one in the channel argument
// GRPC_SSL_TARGET_NAME_OVERRIDE_ARG.
std::shared_ptr<::grpc::ChannelCredentials> TlsClientOfName(const std::string& trusted);

// Credentials for a client that presents its certificate and accepts any that a trusted authority
// has signed: the caller checks with UriOf who the server is.
std::shared_ptr<::grpc::ChannelCredentials> TlsClientOfAnybody(const TlsIdentity& identity);

// Credentials for a client that accepts any server. Only for calls that send no secret.
std::shared_ptr<::grpc::ChannelCredentials> TlsClientOfStranger();

// The URI in the other end's certificate. Empty if it presented none, or if there is not exactly
// one URI in it.
std::string UriOf(const std::shared_ptr<const ::grpc::AuthContext>& link);

}  // namespace grapevine
