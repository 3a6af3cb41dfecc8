#pragma once

#include <openssl/evp.h>
#include <openssl/x509.h>

#include <memory>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"

// Owning pointers for OpenSSL's objects, and functions that read them from PEM texts. They reject
// encrypted texts; otherwise OpenSSL would ask for a password on the terminal.
namespace grapevine::pem {

template <auto Free>
struct Freed {
  template <typename T>
  void operator()(T* object) const {
    Free(object);
  }
};
using Bio = std::unique_ptr<BIO, Freed<BIO_free_all>>;
using Key = std::unique_ptr<EVP_PKEY, Freed<EVP_PKEY_free>>;
using Certificate = std::unique_ptr<X509, Freed<X509_free>>;
using Request = std::unique_ptr<X509_REQ, Freed<X509_REQ_free>>;

// InvalidArgument if the text is of another form or longer than kMaxPemBytes (certificate.h).
absl::StatusOr<Key> ReadKey(std::string_view text);
absl::StatusOr<Certificate> ReadCertificate(std::string_view text);

// All certificates in the text; empty if there are none.
std::vector<Certificate> ReadCertificates(std::string_view text);
// Null if there is none.
Request ReadRequest(std::string_view text);

}  // namespace grapevine::pem
