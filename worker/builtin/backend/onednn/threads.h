#pragma once

#include "absl/functional/function_ref.h"

// The threads of the OpenMP runtime that oneDNN was linked with. Without one, the calling thread is
// the only one. Our own loops run on them too: separate threads would compete with the runtime's,
// which keep spinning for a while.
namespace grapevine::backend::onednn {

// False if the calling thread is the only one.
bool HasThreads();

// Sets how many threads oneDNN uses when the current thread calls it.
void SetThreads(int threads);

// Calls body(0), ..., body(parts - 1), as many at once as there are threads, and returns when all
// are done. `body` throws nothing.
void ForEachPart(int parts, absl::FunctionRef<void(int part)> body);

}  // namespace grapevine::backend::onednn
