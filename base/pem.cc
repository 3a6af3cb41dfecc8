#include "base/pem.h"

#include <openssl/bio.h>
#include <openssl/pem.h>

#include "base/certificate.h"

namespace grapevine::pem {
namespace {

int NoPassword(char*, int, int, void*) { return -1; }

Bio Reader(std::string_view text) {
  return Bio(BIO_new_mem_buf(text.data(), static_cast<int>(text.size())));
}

}  // namespace

absl::StatusOr<Key> ReadKey(std::string_view text) {
  if (text.size() > kMaxPemBytes) return absl::InvalidArgumentError("the key is too long");
  Key key(PEM_read_bio_PrivateKey(Reader(text).get(), nullptr, NoPassword, nullptr));
  if (key == nullptr) {
    return absl::InvalidArgumentError("the key must be an unencrypted private key in PEM format");
  }
  return key;
}

absl::StatusOr<Certificate> ReadCertificate(std::string_view text) {
  if (text.size() > kMaxPemBytes) return absl::InvalidArgumentError("the certificate is too long");
  Certificate certificate(PEM_read_bio_X509(Reader(text).get(), nullptr, NoPassword, nullptr));
  if (certificate == nullptr) {
    return absl::InvalidArgumentError("the certificate must be in PEM format");
  }
  return certificate;
}

std::vector<Certificate> ReadCertificates(std::string_view text) {
  const Bio reader = Reader(text);
  std::vector<Certificate> all;
  while (X509* next = PEM_read_bio_X509(reader.get(), nullptr, NoPassword, nullptr)) {
    all.emplace_back(next);
  }
  return all;
}

Request ReadRequest(std::string_view text) {
  return Request(PEM_read_bio_X509_REQ(Reader(text).get(), nullptr, NoPassword, nullptr));
}

}  // namespace grapevine::pem
