#include "base/resource_limits.h"

#include <fcntl.h>
#include <sys/resource.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <exception>
#include <new>
#include <system_error>

#include "base/program_exit.h"

namespace grapevine {
namespace {

std::terminate_handler previous_handler = nullptr;
int standard_error = STDERR_FILENO;  // the original one: the live view redirects it

// Allocates no memory.
[[noreturn]] void Explain(const char* failure, bool of_thread) {
  static std::atomic_flag explained;
  while (explained.test_and_set()) pause();  // another thread is about to exit
  std::array<char, 512> text;
  int size =
      std::snprintf(text.data(), text.size(), "%s: %s", program_invocation_short_name, failure);
  const int without_limits = size;
  const auto add = [&](int resource, const char* format, rlim_t unit) {
    rlimit limit{};
    if (getrlimit(resource, &limit) != 0 || limit.rlim_cur == RLIM_INFINITY) return;
    size += std::snprintf(text.data() + size, text.size() - size, format, limit.rlim_cur / unit);
  };
  add(RLIMIT_AS, "; virtual memory is limited to %lu kB (ulimit -v)", 1024);
  add(RLIMIT_DATA, "; data memory is limited to %lu kB (ulimit -d)", 1024);
  if (of_thread && size == without_limits) {
    add(RLIMIT_NPROC, "; this user is limited to %lu threads (ulimit -u)", 1);
    size += std::snprintf(text.data() + size, text.size() - size,
                          "; a container or service may have its own limit (pids.max)");
  }
  text[size++] = '\n';
  [[maybe_unused]] const ssize_t written = write(standard_error, text.data(), size);
  _exit(kFailure);
}

[[noreturn]] void OnTerminate() {
  try {
    if (std::current_exception()) throw;
  } catch (const std::bad_alloc&) {
    Explain("out of memory", /*of_thread=*/false);
  } catch (const std::system_error& error) {
    if (error.code() == std::errc::resource_unavailable_try_again) {
      Explain("cannot start a thread", /*of_thread=*/true);
    }
  } catch (...) {  // the previous handler prints it
  }
  previous_handler();
  std::abort();
}

}  // namespace

void ExplainResourceFailures() {
  const int copy = fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
  if (copy >= 0) standard_error = copy;
  previous_handler = std::set_terminate(OnTerminate);
}

}  // namespace grapevine
