#include "worker/builtin/backend/onednn/threads.h"

#include <dlfcn.h>

#include <atomic>

namespace grapevine::backend::onednn {
namespace {

template <typename Function>
Function* FindInRuntime(const char* name) {
  return reinterpret_cast<Function*>(dlsym(RTLD_DEFAULT, name));
}

// What compilers call for "#pragma omp parallel": takes a function, its argument, the number of
// threads (0: that of SetThreads) and flags.
using RunParallel = void(void (*)(void*), void*, unsigned, unsigned);
RunParallel* FindRunParallel() {
  static auto* const kRun = FindInRuntime<RunParallel>("GOMP_parallel");
  return kRun;
}

// Shows thread sanitizers the order of what happens before, within and after the parts, since they
// do not see the runtime's own barriers.
std::atomic<int> order{0};

struct Parts {
  void Run() {
    order.fetch_add(1);
    for (int part = next.fetch_add(1); part < count; part = next.fetch_add(1)) body(part);
    order.fetch_add(1);
  }

  const int count;
  const absl::FunctionRef<void(int)> body;
  std::atomic<int> next{0};
};

}  // namespace

bool HasThreads() { return FindRunParallel() != nullptr; }

void SetThreads(int threads) {
  static auto* const kSet = FindInRuntime<void(int)>("omp_set_num_threads");
  if (kSet != nullptr) kSet(threads);
}

void ForEachPart(int parts, absl::FunctionRef<void(int part)> body) {
  RunParallel* const run = FindRunParallel();
  Parts all{.count = parts, .body = body};
  if (run == nullptr || parts <= 1) return all.Run();
  order.fetch_add(1);
  run([](void* parts_of) { static_cast<Parts*>(parts_of)->Run(); }, &all, 0, 0);
  order.fetch_add(1);
}

}  // namespace grapevine::backend::onednn
