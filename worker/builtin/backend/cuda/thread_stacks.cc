#include <dlfcn.h>
#include <pthread.h>

#include <algorithm>

#include "worker/builtin/backend/cuda/libraries.h"

namespace grapevine::backend::cuda {

void MakeRoomInStacks() {}

}  // namespace grapevine::backend::cuda

// Replaces the C library's function, and calls it with a larger size. The C library puts all
// thread-local variables of a thread on its stack. cuBLASLt's take 94 KB, and the metrics server
// asks for a stack of 100 KB: without this, its threads would not start.
extern "C" int pthread_attr_setstacksize(pthread_attr_t* attributes, size_t bytes) noexcept {
  constexpr size_t kLeast = 512 << 10;
  using Set = int (*)(pthread_attr_t*, size_t);
  static const auto set = reinterpret_cast<Set>(dlsym(RTLD_NEXT, "pthread_attr_setstacksize"));
  return set(attributes, std::max(bytes, kLeast));
}
