#include "base/process_tree.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <charconv>
#include <csignal>
#include <cstring>
#include <map>
#include <string_view>

namespace grapevine {
namespace {

// The number at the beginning of `text`; 0 if there is none.
pid_t PidIn(std::string_view text) {
  pid_t pid = 0;
  std::from_chars(text.data(), text.data() + text.size(), pid);
  return pid;
}

// `name` is that of a process's folder in `proc`. Returns 0 if the process is gone.
pid_t ParentOf(int proc, const char* name) {
  char path[sizeof(dirent64::d_name) + sizeof "/stat"];
  stpcpy(stpcpy(path, name), "/stat");
  const int file = openat(proc, path, O_RDONLY | O_CLOEXEC);
  if (file < 0) return 0;
  char start[128];  // "PID (NAME) S PARENT", where NAME may have any characters
  const ssize_t got = read(file, start, sizeof start);
  close(file);
  const std::string_view text(start, got > 0 ? static_cast<size_t>(got) : 0);
  const size_t name_end = text.rfind(')');
  if (name_end == std::string_view::npos || name_end + 4 > text.size()) return 0;
  return PidIn(text.substr(name_end + 4));
}

// Calls `visit` with each process and its parent. Allocates nothing, unlike opendir.
template <typename Visit>
void ForEachProcess(Visit visit) {
  const int proc = open("/proc", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (proc < 0) return;
  alignas(dirent64) char entries[8192];
  for (ssize_t got; (got = getdents64(proc, entries, sizeof entries)) > 0;) {
    for (ssize_t at = 0; at < got;) {
      const auto* entry = reinterpret_cast<const dirent64*>(entries + at);
      at += entry->d_reclen;
      const pid_t pid = PidIn(entry->d_name);
      if (pid > 0) visit(pid, ParentOf(proc, entry->d_name));
    }
  }
  close(proc);
}

}  // namespace

std::vector<pid_t> DescendantsOf(pid_t root) {
  std::multimap<pid_t, pid_t> children;
  ForEachProcess([&](pid_t pid, pid_t parent) { children.emplace(parent, pid); });
  std::vector<pid_t> found = {root};
  for (size_t i = 0; i < found.size(); ++i) {
    while (auto child = children.extract(found[i])) found.push_back(child.mapped());
  }
  found.erase(found.begin());
  return found;
}

void KillChildren() {
  const pid_t self = getpid();
  for (pid_t ended; (ended = waitpid(-1, nullptr, WNOHANG)) >= 0;) {
    if (ended > 0) continue;
    bool killed = false;
    ForEachProcess([&](pid_t pid, pid_t parent) {
      if (parent == self && kill(pid, SIGKILL) == 0) killed = true;
    });
    if (!killed) return;
    waitpid(-1, nullptr, 0);
  }
}

}  // namespace grapevine
