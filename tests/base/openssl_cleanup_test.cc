#include "base/openssl_cleanup.h"

#include <openssl/crypto.h>

#include <cstdlib>

#include "base/secret.h"
#include "gtest/gtest.h"

namespace grapevine {
namespace {

constexpr int kUsable = 10;
constexpr int kFreed = 11;

[[noreturn]] void UseOpenSslAndExit() {
  // Exit handlers run in reverse order, so this one would run after OpenSSL's.
  const auto report = [] { std::_Exit(OPENSSL_init_crypto(0, nullptr) == 1 ? kUsable : kFreed); };
  if (std::atexit(report) != 0) std::abort();
  DisableOpenSslCleanup();
  RandomText(1);
  std::exit(0);
}

TEST(OpenSslCleanup, OpenSslIsUsableUntilTheProcessHasEnded) {
  GTEST_FLAG_SET(death_test_style, "threadsafe");  // a new process, which has not used OpenSSL
  EXPECT_EXIT(UseOpenSslAndExit(), testing::ExitedWithCode(kUsable), "");
}

}  // namespace
}  // namespace grapevine
