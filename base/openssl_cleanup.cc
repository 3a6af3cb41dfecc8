#include "base/openssl_cleanup.h"

#include <openssl/crypto.h>

#include "base/check.h"

namespace grapevine {

void DisableOpenSslCleanup() {
  GRAPEVINE_CHECK(OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, nullptr) == 1);
}

}  // namespace grapevine
