#pragma once

#include <openssl/ssl.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>

#include "base/tls_identity.h"

namespace grapevine::transport {

// One end of a TLS 1.3 session on a connected, non-blocking socket. Both ends show a certificate,
// and each accepts any that is signed by an authority it trusts. The caller has to check PeerUri.
//
// Lives on one thread.
class TlsSession {
 public:
  enum class Side { kDials, kIsDialled };

  // AES-GCM is safe for 2^24.5 records with one key (RFC 8446, 5.5), and the library leaves it to
  // its caller to change the key.
  static constexpr int64_t kRecordsPerKey = int64_t{1} << 23;

  // Null for an identity that cannot be read. `socket` stays the caller's and must outlive it.
  static std::unique_ptr<TlsSession> Make(const TlsIdentity& identity, int socket, Side side,
                                          int64_t records_per_key = kRecordsPerKey);

  enum class Progress { kDone, kLater, kFailed };
  Progress Handshake();

  // The one URI that the other end's certificate names; empty where there is none, or several.
  // REQUIRES: the handshake is done.
  std::string PeerUri() const;

  // Return how many bytes were sent or received: 0 if the call would block, -1 if the session is
  // over. Bytes that were not sent must be tried again before any others.
  ptrdiff_t Send(std::span<const std::byte> bytes, bool more_follows = false);
  ptrdiff_t Receive(std::span<std::byte> bytes);

 private:
  struct Free {
    void operator()(SSL* session) const { SSL_free(session); }
    void operator()(SSL_CTX* context) const { SSL_CTX_free(context); }
  };

  TlsSession(SSL* session, int socket, int64_t records_per_key)
      : session_(session), socket_(socket), records_per_key_(records_per_key) {}

  // How OpenSSL accesses the socket. Each session has a BIO of its own.
  static const BIO_METHOD* SocketMethod();
  static int Write(BIO* bio, const char* bytes, int size);
  static int Read(BIO* bio, char* bytes, int size);

  void ChangeKeyIfDue();
  ptrdiff_t Moved(int result) const;

  const std::unique_ptr<SSL, Free> session_;
  const int socket_;
  const int64_t records_per_key_;
  int64_t records_ = 0;        // sent with the present key
  bool unsent_ = false;        // a part of the last record is not sent yet
  bool more_follows_ = false;  // after the record being written
};

}  // namespace grapevine::transport
