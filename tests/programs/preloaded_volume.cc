// A library for LD_PRELOAD. In workers, the folder FAILING_VOLUME then has the fault
// FAILING_VOLUME_FAULT:
//
//   list-once, list   listing fails the first time, or always
//   list-missing      the folder seems not to exist, as in a container that does not mount it
//   rename            renames succeed and lose the data
//   slow              each read takes 0.5 s
//   read-denied       files may only be written
//   write-only        the same, and folders may not be listed; also in `grapevine run`
//   public            all users may read all files, as on a mounted bucket; also in `grapevine run`

#include <atomic>
#include <cerrno>
#include <chrono>
#include <cstdlib>
#include <thread>

#include "tests/worker/checkpoint/failing_volume.h"

namespace grapevine {
namespace {

__attribute__((constructor)) void InjectFaults() {
  const char* folder = std::getenv("FAILING_VOLUME");
  const char* name = std::getenv("FAILING_VOLUME_FAULT");
  if (folder == nullptr || name == nullptr) return;
  const bool is_worker = std::string_view(program_invocation_short_name) == "grapevine-worker";
  if (!is_worker && std::string_view(name) != "write-only" && std::string_view(name) != "public")
    return;
  SetVolumeFaults(folder, [fault = std::string(name)](std::string_view call, const std::string&) {
    static std::atomic<int> listings = 0;
    if (fault == "slow" && call == "read")
      std::this_thread::sleep_for(std::chrono::milliseconds(500));
    if (fault == "public") return VolumeFault{.ignores_modes = true};
    if (fault == "rename") return VolumeFault{.loses_data = call == "rename"};
    if (fault == "read-denied" || fault == "write-only") {
      const bool denied = call == "open" || (call == "list" && fault == "write-only");
      return VolumeFault{.error = denied ? EACCES : 0, .spares_writers = true};
    }
    if (fault == "slow" || call != "list" || (fault == "list-once" && ++listings > 1))
      return VolumeFault();
    return VolumeFault{fault == "list-missing" ? ENOENT : EIO};
  });
}

}  // namespace
}  // namespace grapevine
