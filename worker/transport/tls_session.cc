#include "worker/transport/tls_session.h"

#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <poll.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <limits>

#include "base/pem.h"

namespace grapevine::transport {
namespace {

// Room for four records of the other end. OpenSSL moves the rest of the buffer after each record,
// so a larger buffer costs more than it saves.
constexpr size_t kReadAhead = 68 << 10;

bool Show(SSL_CTX* context, const TlsIdentity& identity) {
  const auto certificate = pem::ReadCertificate(identity.certificate);
  const auto key = pem::ReadKey(identity.key);
  return certificate.ok() && key.ok() &&
         SSL_CTX_use_certificate(context, certificate->get()) == 1 &&
         SSL_CTX_use_PrivateKey(context, key->get()) == 1;
}

bool Trust(SSL_CTX* context, const std::string& authorities) {
  int trusted = 0;
  for (const pem::Certificate& authority : pem::ReadCertificates(authorities)) {
    trusted += X509_STORE_add_cert(SSL_CTX_get_cert_store(context), authority.get());
  }
  return trusted > 0;
}

}  // namespace

const BIO_METHOD* TlsSession::SocketMethod() {
  static const BIO_METHOD* const kMethod = [] {
    BIO_METHOD* made = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "socket");
    BIO_meth_set_write(made, Write);
    BIO_meth_set_read(made, Read);
    BIO_meth_set_ctrl(made, [](BIO*, int command, long, void*) -> long {
      return command == BIO_CTRL_FLUSH ? 1 : 0;
    });
    return made;
  }();
  return kMethod;
}

// OpenSSL's own socket BIO raises SIGPIPE when the other end is gone, and makes the kernel send
// each record separately.
int TlsSession::Write(BIO* bio, const char* bytes, int size) {
  BIO_clear_retry_flags(bio);
  const auto& session = *static_cast<const TlsSession*>(BIO_get_data(bio));
  const int flags = MSG_NOSIGNAL | (session.more_follows_ ? MSG_MORE : 0);
  const ssize_t sent = send(session.socket_, bytes, static_cast<size_t>(size), flags);
  if (sent < 0 && (errno == EAGAIN || errno == EINTR)) BIO_set_retry_write(bio);
  return static_cast<int>(sent);
}

int TlsSession::Read(BIO* bio, char* bytes, int size) {
  BIO_clear_retry_flags(bio);
  const auto& session = *static_cast<const TlsSession*>(BIO_get_data(bio));
  const ssize_t got = recv(session.socket_, bytes, static_cast<size_t>(size), 0);
  if (got < 0 && (errno == EAGAIN || errno == EINTR)) BIO_set_retry_read(bio);
  return static_cast<int>(got);
}

std::unique_ptr<TlsSession> TlsSession::Make(const TlsIdentity& identity, int socket, Side side,
                                             int64_t records_per_key) {
  ERR_clear_error();
  const std::unique_ptr<SSL_CTX, Free> context(SSL_CTX_new(TLS_method()));
  if (context == nullptr || !Show(context.get(), identity) ||
      !Trust(context.get(), identity.trusted)) {
    return nullptr;
  }
  SSL_CTX_set_min_proto_version(context.get(), TLS1_3_VERSION);
  // The cheapest cipher first: there is much to encrypt.
  SSL_CTX_set_ciphersuites(context.get(), "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384");
  SSL_CTX_set_num_tickets(context.get(), 0);  // sessions are never resumed
  SSL_CTX_set_verify(context.get(), SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, nullptr);
  SSL_CTX_set_mode(context.get(),
                   SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
  SSL_CTX_set_read_ahead(context.get(), 1);
  SSL_CTX_set_default_read_buffer_len(context.get(), kReadAhead);
  std::unique_ptr<TlsSession> made(new TlsSession(SSL_new(context.get()), socket, records_per_key));
  BIO* const bio = BIO_new(SocketMethod());
  if (made->session_ == nullptr || bio == nullptr) return nullptr;
  BIO_set_data(bio, made.get());
  BIO_set_init(bio, 1);
  SSL_set_bio(made->session_.get(), bio, bio);
  if (side == Side::kDials) {
    SSL_set_connect_state(made->session_.get());
  } else {
    SSL_set_accept_state(made->session_.get());
  }
  return made;
}

TlsSession::Progress TlsSession::Handshake() {
  ERR_clear_error();
  const int result = SSL_do_handshake(session_.get());
  if (result == 1) return Progress::kDone;
  return Moved(result) == 0 ? Progress::kLater : Progress::kFailed;
}

std::string TlsSession::PeerUri() const {
  const pem::Certificate certificate(SSL_get1_peer_certificate(session_.get()));
  if (certificate == nullptr) return "";
  const std::unique_ptr<GENERAL_NAMES, pem::Freed<GENERAL_NAMES_free>> names(
      static_cast<GENERAL_NAMES*>(
          X509_get_ext_d2i(certificate.get(), NID_subject_alt_name, nullptr, nullptr)));
  std::string uri;
  for (int i = 0; i < sk_GENERAL_NAME_num(names.get()); ++i) {
    const GENERAL_NAME* name = sk_GENERAL_NAME_value(names.get(), i);
    if (name->type != GEN_URI) continue;
    if (!uri.empty()) return "";
    const ASN1_IA5STRING* text = name->d.uniformResourceIdentifier;
    uri.assign(reinterpret_cast<const char*>(ASN1_STRING_get0_data(text)),
               static_cast<size_t>(ASN1_STRING_length(text)));
  }
  return uri;
}

ptrdiff_t TlsSession::Send(std::span<const std::byte> bytes, bool more_follows) {
  ERR_clear_error();
  size_t sent = 0;
  while (sent < bytes.size()) {
    const size_t rest = std::min<size_t>(bytes.size() - sent, std::numeric_limits<int>::max());
    ChangeKeyIfDue();
    more_follows_ = more_follows || rest > SSL3_RT_MAX_PLAIN_LENGTH;
    const ptrdiff_t record =
        Moved(SSL_write(session_.get(), bytes.data() + sent, static_cast<int>(rest)));
    unsent_ = record == 0;
    if (record < 0 && sent == 0) return -1;
    if (record <= 0) break;
    ++records_;
    sent += static_cast<size_t>(record);
  }
  return static_cast<ptrdiff_t>(sent);
}

// Tells the other end before the next record. Only if the socket has room for that message: until
// it is sent OpenSSL reads nothing, and both ends might wait for each other.
void TlsSession::ChangeKeyIfDue() {
  if (records_ < records_per_key_ || unsent_) return;
  pollfd room{.fd = socket_, .events = POLLOUT, .revents = 0};
  if (poll(&room, 1, 0) != 1) return;
  if (SSL_key_update(session_.get(), SSL_KEY_UPDATE_NOT_REQUESTED) == 1) records_ = 0;
}

ptrdiff_t TlsSession::Receive(std::span<std::byte> bytes) {
  ERR_clear_error();
  const size_t size = std::min<size_t>(bytes.size(), std::numeric_limits<int>::max());
  return Moved(SSL_read(session_.get(), bytes.data(), static_cast<int>(size)));
}

ptrdiff_t TlsSession::Moved(int result) const {
  if (result > 0) return result;
  const int error = SSL_get_error(session_.get(), result);
  return error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE ? 0 : -1;
}

}  // namespace grapevine::transport
