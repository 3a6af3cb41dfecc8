#include "base/resource_limits.h"

#include <sys/resource.h>

#include <csignal>
#include <exception>
#include <new>
#include <stdexcept>
#include <system_error>

#include "gtest/gtest.h"

namespace grapevine {
namespace {

template <typename Error>
void TerminateWith(const Error& error) {
  ExplainResourceFailures();
  const rlimit limit{.rlim_cur = rlim_t{1} << 50, .rlim_max = rlim_t{1} << 50};
  setrlimit(RLIMIT_AS, &limit);
  try {
    throw error;
  } catch (...) {
    std::terminate();
  }
}

TEST(ResourceLimitsDeathTest, NamesTheLimitIfAThreadOrMemoryIsLacking) {
  const std::system_error no_thread(
      std::make_error_code(std::errc::resource_unavailable_try_again));
  EXPECT_EXIT(TerminateWith(no_thread), testing::ExitedWithCode(1),
              "cannot start a thread; virtual memory is limited to [0-9]+ kB .ulimit -v.");
  EXPECT_EXIT(TerminateWith(std::bad_alloc()), testing::ExitedWithCode(1),
              "out of memory; virtual memory is limited");
}

TEST(ResourceLimitsDeathTest, OtherExceptionsStillAbort) {
  EXPECT_EXIT(TerminateWith(std::runtime_error("a bug")), testing::KilledBySignal(SIGABRT),
              "a bug");
}

}  // namespace
}  // namespace grapevine
