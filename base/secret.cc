#include "base/secret.h"

#include <openssl/crypto.h>
#include <openssl/rand.h>
#include <openssl/sha.h>

#include <span>
#include <vector>

#include "base/check.h"

namespace grapevine {
namespace {

std::string InLetters(std::span<const unsigned char> bytes) {
  std::string text;
  for (const unsigned char byte : bytes) text += kSecretLetters[byte % kSecretLetters.size()];
  return text;
}

}  // namespace

std::string RandomText(size_t length) {
  std::vector<unsigned char> bytes(length);
  GRAPEVINE_CHECK(RAND_bytes(bytes.data(), static_cast<int>(length)) == 1);
  return InLetters(bytes);
}

std::string HashText(std::string_view bytes, size_t length) {
  unsigned char hash[SHA256_DIGEST_LENGTH];
  GRAPEVINE_CHECK(length <= sizeof hash);
  SHA256(reinterpret_cast<const unsigned char*>(bytes.data()), bytes.size(), hash);
  return InLetters({hash, length});
}

bool IsSameSecret(std::string_view a, std::string_view b) {
  return a.size() == b.size() && CRYPTO_memcmp(a.data(), b.data(), a.size()) == 0;
}

}  // namespace grapevine
