#include "base/certificate.h"

#include <openssl/bio.h>
#include <openssl/ec.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>

#include <ctime>
#include <memory>

#include "base/pem.h"
#include "fmt/format.h"

namespace grapevine {
namespace {

constexpr char kCurve[] = "prime256v1";  // the library's name for P-256
constexpr int kSerialBytes = 16;

using pem::Bio, pem::Certificate, pem::Freed, pem::Key, pem::ReadCertificate, pem::ReadKey,
    pem::Request;
using Name = std::unique_ptr<X509_NAME, Freed<X509_NAME_free>>;
using Extension = std::unique_ptr<X509_EXTENSION, Freed<X509_EXTENSION_free>>;
using Names = std::unique_ptr<GENERAL_NAMES, Freed<GENERAL_NAMES_free>>;

absl::Status Failed(const char* what) {
  return absl::InternalError(fmt::format("the crypto library could not {}", what));
}

template <typename Write>
absl::StatusOr<std::string> Written(const char* what, Write write) {
  const Bio bio(BIO_new(BIO_s_mem()));
  if (bio == nullptr || write(bio.get()) != 1) return Failed(what);
  char* bytes = nullptr;
  const long size = BIO_get_mem_data(bio.get(), &bytes);
  return std::string(bytes, static_cast<size_t>(size));
}

absl::Status CheckKind(EVP_PKEY* key) {
  char curve[64] = "none";
  const bool elliptic = EVP_PKEY_is_a(key, "EC") == 1;
  if (elliptic) EVP_PKEY_get_group_name(key, curve, sizeof curve, nullptr);
  if (elliptic && std::string_view(curve) == kCurve) return absl::OkStatus();
  const char* type = EVP_PKEY_get0_type_name(key);
  return absl::InvalidArgumentError(
      fmt::format("the certificate request's key must be EC on P-256, got {} ({})",
                  type == nullptr ? "an unknown type" : type, curve));
}

// Reads a request whose key is of the right kind and has signed it.
absl::StatusOr<Request> ReadRequest(std::string_view text) {
  if (text.size() > kMaxPemBytes) {
    return absl::InvalidArgumentError(fmt::format(
        "the certificate request must be at most {} bytes, got {}", kMaxPemBytes, text.size()));
  }
  Request request = pem::ReadRequest(text);
  EVP_PKEY* key = request == nullptr ? nullptr : X509_REQ_get0_pubkey(request.get());
  if (key == nullptr) {
    return absl::InvalidArgumentError("the certificate request must be PKCS #10 in PEM format");
  }
  if (absl::Status status = CheckKind(key); !status.ok()) return status;
  if (X509_REQ_verify(request.get(), key) != 1) {
    return absl::InvalidArgumentError("the certificate request is not signed with its own key");
  }
  return request;
}

absl::StatusOr<Key> NewKey() {
  Key key(EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", kCurve));
  if (key == nullptr) return Failed("make a key");
  return key;
}

absl::StatusOr<std::string> KeyText(EVP_PKEY* key) {
  return Written("write a key", [key](BIO* bio) {
    return PEM_write_bio_PrivateKey(bio, key, nullptr, nullptr, 0, nullptr, nullptr);
  });
}

Name MakeName(const char* common_name) {
  Name name(X509_NAME_new());
  const auto* text = reinterpret_cast<const unsigned char*>(common_name);
  if (name != nullptr) {
    X509_NAME_add_entry_by_NID(name.get(), NID_commonName, MBSTRING_ASC, text, -1, -1, 0);
  }
  return name;
}

bool AddExtension(X509* certificate, X509* issuer, int what, const char* value) {
  X509V3_CTX settings;
  X509V3_set_ctx(&settings, issuer, certificate, nullptr, nullptr, 0);
  const Extension extension(X509V3_EXT_conf_nid(nullptr, &settings, what, value));
  return extension != nullptr && X509_add_ext(certificate, extension.get(), -1) == 1;
}

// Uses the library's objects, since in its text notation a comma would begin another name.
bool AddName(GENERAL_NAMES* names, int kind, const std::string& value) {
  GENERAL_NAME* name = GENERAL_NAME_new();
  ASN1_IA5STRING* text = ASN1_IA5STRING_new();
  if (names == nullptr || name == nullptr || text == nullptr) return false;
  ASN1_STRING_set(text, value.data(), static_cast<int>(value.size()));
  GENERAL_NAME_set0_value(name, kind, text);
  return sk_GENERAL_NAME_push(names, name) > 0;
}

// `uri` empty: none.
bool AddAlternativeNames(X509* certificate, const std::string& dns_name, const std::string& uri) {
  const Names names(GENERAL_NAMES_new());
  return AddName(names.get(), GEN_DNS, dns_name) &&
         (uri.empty() || AddName(names.get(), GEN_URI, uri)) &&
         X509_add1_ext_i2d(certificate, NID_subject_alt_name, names.get(), 0, X509V3_ADD_DEFAULT) ==
             1;
}

bool SetSerial(X509* certificate) {
  unsigned char bytes[kSerialBytes];
  if (RAND_bytes(bytes, sizeof bytes) != 1) return false;
  bytes[0] = (bytes[0] & 0x7F) | 0x40;  // positive, and always of the same length
  const std::unique_ptr<BIGNUM, Freed<BN_free>> number(BN_bin2bn(bytes, sizeof bytes, nullptr));
  return BN_to_ASN1_INTEGER(number.get(), X509_get_serialNumber(certificate)) != nullptr;
}

// Fills in what all certificates have in common. `issuer` null: self-signed.
absl::StatusOr<Certificate> Begin(const char* common_name, EVP_PKEY* key, X509* issuer,
                                  const Validity& validity) {
  using Wall = std::chrono::system_clock;
  Certificate made(X509_new());
  const Name name = MakeName(common_name);
  if (made == nullptr || name == nullptr) return Failed("make a certificate");
  const bool right =
      X509_set_version(made.get(), X509_VERSION_3) == 1 && SetSerial(made.get()) &&
      ASN1_TIME_set(X509_getm_notBefore(made.get()), Wall::to_time_t(validity.from)) != nullptr &&
      ASN1_TIME_set(X509_getm_notAfter(made.get()), Wall::to_time_t(validity.until)) != nullptr &&
      X509_set_subject_name(made.get(), name.get()) == 1 &&
      X509_set_issuer_name(made.get(),
                           issuer == nullptr ? name.get() : X509_get_subject_name(issuer)) == 1 &&
      X509_set_pubkey(made.get(), key) == 1 &&
      AddExtension(made.get(), issuer == nullptr ? made.get() : issuer, NID_subject_key_identifier,
                   "hash");
  if (!right) return Failed("fill in a certificate");
  return made;
}

absl::StatusOr<std::string> Sign(X509* certificate, EVP_PKEY* key) {
  if (X509_sign(certificate, key, EVP_sha256()) == 0) return Failed("sign a certificate");
  return Written("write a certificate",
                 [certificate](BIO* bio) { return PEM_write_bio_X509(bio, certificate); });
}

struct Leaf {
  const char* common_name;
  std::string dns_name;
  std::string uri;  // empty for none
  const char* use;
};

absl::StatusOr<std::string> SignLeaf(const KeyAndCertificate& authority, EVP_PKEY* key,
                                     const Leaf& leaf, const Validity& validity) {
  const absl::StatusOr<Key> signing = ReadKey(authority.key);
  if (!signing.ok()) return signing.status();
  const absl::StatusOr<Certificate> issuer = ReadCertificate(authority.certificate);
  if (!issuer.ok()) return issuer.status();
  const absl::StatusOr<Certificate> made = Begin(leaf.common_name, key, issuer->get(), validity);
  if (!made.ok()) return made.status();
  X509* const certificate = made->get();
  const bool right =
      AddExtension(certificate, issuer->get(), NID_authority_key_identifier, "keyid:always") &&
      AddExtension(certificate, issuer->get(), NID_basic_constraints, "critical,CA:FALSE") &&
      AddExtension(certificate, issuer->get(), NID_key_usage, "critical,digitalSignature") &&
      AddExtension(certificate, issuer->get(), NID_ext_key_usage, leaf.use) &&
      AddAlternativeNames(certificate, leaf.dns_name, leaf.uri);
  if (!right) return Failed("fill in a certificate");
  return Sign(certificate, signing->get());
}

absl::StatusOr<std::chrono::system_clock::time_point> ReadTime(const ASN1_TIME* time) {
  std::tm parts{};
  if (ASN1_TIME_to_tm(time, &parts) != 1) {
    return absl::InvalidArgumentError("the certificate's validity cannot be read");
  }
  return std::chrono::system_clock::from_time_t(timegm(&parts));
}

bool IsUri(const std::string& text) {
  constexpr std::string_view kAllowed =
      "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789:/._-";
  return !text.empty() && text.size() <= 1024 && text.find_first_not_of(kAllowed) == text.npos;
}

}  // namespace

absl::StatusOr<std::string> MakeKey() {
  const absl::StatusOr<Key> key = NewKey();
  return key.ok() ? KeyText(key->get()) : key.status();
}

absl::StatusOr<std::string> MakeRequest(const std::string& key_text) {
  const absl::StatusOr<Key> key = ReadKey(key_text);
  if (!key.ok()) return key.status();
  const Request request(X509_REQ_new());
  if (request == nullptr || X509_REQ_set_pubkey(request.get(), key->get()) != 1 ||
      X509_REQ_sign(request.get(), key->get(), EVP_sha256()) == 0) {
    return Failed("make a certificate request");
  }
  return Written("write a certificate request",
                 [&](BIO* bio) { return PEM_write_bio_X509_REQ(bio, request.get()); });
}

absl::StatusOr<KeyAndCertificate> MakeAuthority(const Validity& validity) {
  const absl::StatusOr<Key> key = NewKey();
  if (!key.ok()) return key.status();
  const absl::StatusOr<Certificate> made =
      Begin("grapevine authority", key->get(), nullptr, validity);
  if (!made.ok()) return made.status();
  X509* const certificate = made->get();
  if (!AddExtension(certificate, certificate, NID_basic_constraints,
                    "critical,CA:TRUE,pathlen:0") ||
      !AddExtension(certificate, certificate, NID_key_usage, "critical,keyCertSign")) {
    return Failed("fill in a certificate");
  }
  absl::StatusOr<std::string> text = Sign(certificate, key->get());
  if (!text.ok()) return text.status();
  absl::StatusOr<std::string> key_text = KeyText(key->get());
  if (!key_text.ok()) return key_text.status();
  return KeyAndCertificate{.key = *std::move(key_text), .certificate = *std::move(text)};
}

absl::Status CheckRequest(std::string_view request) { return ReadRequest(request).status(); }

absl::StatusOr<std::string> SignRequest(const KeyAndCertificate& authority,
                                        std::string_view request_text, const std::string& uri,
                                        const Validity& validity) {
  if (!IsUri(uri)) {
    return absl::InvalidArgumentError(
        fmt::format("the name {} has characters that are not allowed", uri));
  }
  const absl::StatusOr<Request> request = ReadRequest(request_text);
  if (!request.ok()) return request.status();
  return SignLeaf(authority, X509_REQ_get0_pubkey(request->get()),
                  {.common_name = "grapevine member",
                   .dns_name = kMemberDnsName,
                   .uri = uri,
                   .use = "serverAuth,clientAuth"},
                  validity);
}

absl::StatusOr<KeyAndCertificate> MakeServer(const KeyAndCertificate& authority,
                                             const std::string& dns_name,
                                             const Validity& validity) {
  const absl::StatusOr<Key> key = NewKey();
  if (!key.ok()) return key.status();
  absl::StatusOr<std::string> certificate = SignLeaf(
      authority, key->get(),
      {.common_name = "grapevine", .dns_name = dns_name, .uri = "", .use = "serverAuth"}, validity);
  if (!certificate.ok()) return certificate.status();
  absl::StatusOr<std::string> key_text = KeyText(key->get());
  if (!key_text.ok()) return key_text.status();
  return KeyAndCertificate{.key = *std::move(key_text), .certificate = *std::move(certificate)};
}

absl::StatusOr<std::string> SignOneself(const std::string& key_text, const Validity& validity) {
  const absl::StatusOr<Key> key = ReadKey(key_text);
  if (!key.ok()) return key.status();
  const absl::StatusOr<Certificate> made =
      Begin("nobody yet", key->get(), /*issuer=*/nullptr, validity);
  if (!made.ok()) return made.status();
  return Sign(made->get(), key->get());
}

absl::StatusOr<Validity> ValidityOf(std::string_view text) {
  const absl::StatusOr<Certificate> certificate = ReadCertificate(text);
  if (!certificate.ok()) return certificate.status();
  const auto from = ReadTime(X509_get0_notBefore(certificate->get()));
  if (!from.ok()) return from.status();
  const auto until = ReadTime(X509_get0_notAfter(certificate->get()));
  if (!until.ok()) return until.status();
  return Validity{.from = *from, .until = *until};
}

absl::Status CheckPair(const KeyAndCertificate& pair) {
  const absl::StatusOr<Key> key = ReadKey(pair.key);
  if (!key.ok()) return key.status();
  const absl::StatusOr<Certificate> certificate = ReadCertificate(pair.certificate);
  if (!certificate.ok()) return certificate.status();
  if (X509_check_private_key(certificate->get(), key->get()) == 1) return absl::OkStatus();
  return absl::FailedPreconditionError("the certificate is for another key");
}

}  // namespace grapevine
