#include "base/certificate.h"

#include <openssl/bio.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>

#include <memory>
#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace grapevine {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using Wall = std::chrono::system_clock;

constexpr char kUri[] = "spiffe://grapevine.dev/ns/default/job/u-1/member/7";

const Wall::time_point kNow = Wall::from_time_t(1'800'000'000);
const Validity kDay = {.from = kNow, .until = kNow + std::chrono::hours(24)};
const Validity kYear = {.from = kNow, .until = kNow + std::chrono::hours(24 * 365)};

using Certificate = std::unique_ptr<X509, decltype(&X509_free)>;

Certificate Read(const std::string& text) {
  BIO* bio = BIO_new_mem_buf(text.data(), static_cast<int>(text.size()));
  Certificate found(PEM_read_bio_X509(bio, nullptr, nullptr, nullptr), X509_free);
  BIO_free(bio);
  return found;
}

// The library's verdict at `when`; "ok" when it trusts the certificate.
std::string Judge(const std::string& certificate, const std::string& authority,
                  Wall::time_point when, int purpose = X509_PURPOSE_SSL_CLIENT) {
  const Certificate leaf = Read(certificate);
  const Certificate root = Read(authority);
  X509_STORE* store = X509_STORE_new();
  X509_STORE_add_cert(store, root.get());
  X509_STORE_CTX* check = X509_STORE_CTX_new();
  X509_STORE_CTX_init(check, store, leaf.get(), nullptr);
  X509_STORE_CTX_set_purpose(check, purpose);
  X509_STORE_CTX_set_time(check, 0, Wall::to_time_t(when));
  X509_verify_cert(check);
  std::string verdict = X509_verify_cert_error_string(X509_STORE_CTX_get_error(check));
  X509_STORE_CTX_free(check);
  X509_STORE_free(store);
  return verdict;
}

// "URI:..." or "DNS:..." of the one alternative name.
std::vector<std::string> NamesOf(const std::string& certificate) {
  const Certificate read = Read(certificate);
  auto* names = static_cast<GENERAL_NAMES*>(
      X509_get_ext_d2i(read.get(), NID_subject_alt_name, nullptr, nullptr));
  std::vector<std::string> found;
  for (int i = 0; i < sk_GENERAL_NAME_num(names); ++i) {
    int kind = 0;
    const auto* text = static_cast<const ASN1_IA5STRING*>(
        GENERAL_NAME_get0_value(sk_GENERAL_NAME_value(names, i), &kind));
    found.push_back(kind == GEN_URI ? "URI:" : kind == GEN_DNS ? "DNS:" : "?:");
    found.back().append(reinterpret_cast<const char*>(ASN1_STRING_get0_data(text)),
                        static_cast<size_t>(ASN1_STRING_length(text)));
  }
  GENERAL_NAMES_free(names);
  return found;
}

// Signed with a key of that kind, as anybody may do.
std::string RequestOf(EVP_PKEY* key, const EVP_MD* digest) {
  X509_REQ* request = X509_REQ_new();
  X509_REQ_set_pubkey(request, key);
  X509_REQ_sign(request, key, digest);
  BIO* bio = BIO_new(BIO_s_mem());
  PEM_write_bio_X509_REQ(bio, request);
  char* bytes = nullptr;
  const long size = BIO_get_mem_data(bio, &bytes);
  std::string text(bytes, static_cast<size_t>(size));
  BIO_free(bio);
  X509_REQ_free(request);
  EVP_PKEY_free(key);
  return text;
}

class CertificateTest : public ::testing::Test {
 protected:
  const KeyAndCertificate authority_ = *MakeAuthority(kYear);
  const std::string key_ = *MakeKey();
};

TEST_F(CertificateTest, AMemberIsTrustedByItsNameForItsTime) {
  const auto signed_one = SignRequest(authority_, *MakeRequest(key_), kUri, kDay);
  ASSERT_TRUE(signed_one.ok()) << signed_one.status();
  EXPECT_THAT(NamesOf(*signed_one),
              ElementsAre("DNS:member.grapevine.dev", std::string("URI:") + kUri));
  EXPECT_TRUE(CheckPair({.key = key_, .certificate = *signed_one}).ok());
  const std::string& root = authority_.certificate;
  EXPECT_EQ(Judge(*signed_one, root, kNow + std::chrono::hours(1)), "ok");
  EXPECT_EQ(Judge(*signed_one, root, kNow + std::chrono::hours(1), X509_PURPOSE_SSL_SERVER), "ok");
  EXPECT_THAT(Judge(*signed_one, root, kNow + std::chrono::hours(25)), HasSubstr("expired"));
  EXPECT_THAT(Judge(*signed_one, root, kNow - std::chrono::hours(1)), HasSubstr("not yet valid"));
  EXPECT_NE(Judge(*signed_one, MakeAuthority(kYear)->certificate, kNow), "ok");
  const auto validity = ValidityOf(*signed_one);
  ASSERT_TRUE(validity.ok());
  EXPECT_EQ(validity->from, kDay.from);
  EXPECT_EQ(validity->until, kDay.until);
}

TEST_F(CertificateTest, AServerIsKnownByItsDnsNameAndIsNoClient) {
  const auto server = MakeServer(authority_, "topology.grapevine.dev", kDay);
  ASSERT_TRUE(server.ok()) << server.status();
  EXPECT_THAT(NamesOf(server->certificate), ElementsAre("DNS:topology.grapevine.dev"));
  EXPECT_TRUE(CheckPair(*server).ok());
  const std::string& root = authority_.certificate;
  EXPECT_EQ(Judge(server->certificate, root, kNow, X509_PURPOSE_SSL_SERVER), "ok");
  EXPECT_NE(Judge(server->certificate, root, kNow, X509_PURPOSE_SSL_CLIENT), "ok");
}

TEST_F(CertificateTest, AMemberCannotSignForOthers) {
  const auto member = SignRequest(authority_, *MakeRequest(key_), kUri, kDay);
  ASSERT_TRUE(member.ok());
  const auto forged =
      SignRequest({.key = key_, .certificate = *member}, *MakeRequest(*MakeKey()), kUri, kDay);
  ASSERT_TRUE(forged.ok());  // nobody can keep it from trying
  EXPECT_NE(Judge(*forged, *member, kNow), "ok");
  EXPECT_NE(Judge(*forged, authority_.certificate, kNow), "ok");
}

TEST_F(CertificateTest, SignsNoRequestThatIsNotWholeAndOfTheRightKind) {
  std::string forged = *MakeRequest(key_);
  // Another key under the same signature.
  BIO* bio = BIO_new_mem_buf(forged.data(), static_cast<int>(forged.size()));
  X509_REQ* request = PEM_read_bio_X509_REQ(bio, nullptr, nullptr, nullptr);
  BIO_free(bio);
  EVP_PKEY* other = EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-256");
  X509_REQ_set_pubkey(request, other);
  bio = BIO_new(BIO_s_mem());
  PEM_write_bio_X509_REQ(bio, request);
  char* bytes = nullptr;
  const long size = BIO_get_mem_data(bio, &bytes);
  forged.assign(bytes, static_cast<size_t>(size));
  BIO_free(bio);
  EVP_PKEY_free(other);
  X509_REQ_free(request);

  const struct {
    const char* name;
    std::string request;
    const char* reason;
  } cases[] = {
      {"nothing", "", "must be PKCS #10 in PEM format"},
      {"garbage", "-----BEGIN CERTIFICATE REQUEST-----\nAAAA\n", "must be PKCS #10 in PEM format"},
      {"cut", MakeRequest(key_)->substr(0, 150), "must be PKCS #10 in PEM format"},
      {"a certificate", authority_.certificate, "must be PKCS #10 in PEM format"},
      {"a private key", key_, "must be PKCS #10 in PEM format"},
      {"huge", std::string(kMaxPemBytes + 1, 'A'), "at most 16384 bytes, got 16385"},
      {"RSA", RequestOf(EVP_PKEY_Q_keygen(nullptr, nullptr, "RSA", size_t{2048}), EVP_sha256()),
       "must be EC on P-256, got RSA"},
      {"another curve", RequestOf(EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-384"), EVP_sha256()),
       "secp384r1"},
      {"Ed25519", RequestOf(EVP_PKEY_Q_keygen(nullptr, nullptr, "ED25519"), nullptr), "ED25519"},
      {"another's signature", forged, "not signed with its own key"},
      {"encrypted",
       "-----BEGIN CERTIFICATE REQUEST-----\nProc-Type: 4,ENCRYPTED\n"
       "DEK-Info: AES-256-CBC,00000000000000000000000000000000\n\nAAAA\n"
       "-----END CERTIFICATE REQUEST-----\n",
       "must be PKCS #10 in PEM format"},
  };
  for (const auto& bad : cases) {
    const auto made = SignRequest(authority_, bad.request, kUri, kDay);
    EXPECT_EQ(made.status().code(), absl::StatusCode::kInvalidArgument) << bad.name;
    EXPECT_THAT(std::string(made.status().message()), HasSubstr(bad.reason)) << bad.name;
    EXPECT_EQ(CheckRequest(bad.request), made.status()) << bad.name;
  }
  EXPECT_TRUE(CheckRequest(*MakeRequest(key_)).ok());
}

TEST_F(CertificateTest, SignsForNoNameThatCouldMeanTwo) {
  for (const char* uri : {"", "spiffe://a,DNS:topology.grapevine.dev", "spiffe://a b", "a\nb"}) {
    EXPECT_EQ(SignRequest(authority_, *MakeRequest(key_), uri, kDay).status().code(),
              absl::StatusCode::kInvalidArgument)
        << uri;
  }
}

TEST_F(CertificateTest, WhoSignedForItselfIsTrustedByNobody) {
  const auto own = SignOneself(key_, kDay);
  ASSERT_TRUE(own.ok()) << own.status();
  EXPECT_TRUE(CheckPair({.key = key_, .certificate = *own}).ok());
  EXPECT_NE(Judge(*own, authority_.certificate, kNow), "ok");
}

TEST_F(CertificateTest, APairThatIsNoneIsSaidSo) {
  const std::string certificate = *SignRequest(authority_, *MakeRequest(key_), kUri, kDay);
  EXPECT_EQ(CheckPair({.key = *MakeKey(), .certificate = certificate}).code(),
            absl::StatusCode::kFailedPrecondition);
  EXPECT_EQ(CheckPair({.key = "k", .certificate = certificate}).code(),
            absl::StatusCode::kInvalidArgument);
  EXPECT_EQ(CheckPair({.key = key_, .certificate = "c"}).code(),
            absl::StatusCode::kInvalidArgument);
  EXPECT_FALSE(ValidityOf("c").ok());
}

}  // namespace
}  // namespace grapevine
