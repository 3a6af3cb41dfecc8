#include "base/open_files.h"

#include <sys/resource.h>

namespace grapevine {
namespace {

rlimit before{};  // {0, 0} unless raised

}  // namespace

void RaiseOpenFilesLimit() {
  rlimit now{};
  if (getrlimit(RLIMIT_NOFILE, &now) != 0 || now.rlim_cur == now.rlim_max) return;
  const rlimit raised{.rlim_cur = now.rlim_max, .rlim_max = now.rlim_max};
  if (setrlimit(RLIMIT_NOFILE, &raised) == 0) before = now;
}

void RestoreOpenFilesLimit() {
  if (before.rlim_max != 0) setrlimit(RLIMIT_NOFILE, &before);
}

}  // namespace grapevine
