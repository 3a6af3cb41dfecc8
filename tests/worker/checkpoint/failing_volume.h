#pragma once

#include <functional>
#include <string>
#include <string_view>

namespace grapevine {

// A program that links or preloads failing_volume.cc gets the C library's file functions from it.

struct VolumeFault {
  int error = 0;  // the call fails with this errno
  // A read or write transfers half of its bytes. A rename creates an empty file and keeps the old
  // one. A fsync or close that fails cuts a file that was being written.
  bool loses_data = false;
  bool spares_writers = false;  // an open for writing succeeds
  bool ignores_modes = false;   // a stat says that all users may read the file
};

// `call`: open, list, readdir, stat, read, write, fsync, close, rename, unlink or mkdir. `path` of
// a rename is the new one.
using VolumeFaults = std::function<VolumeFault(std::string_view call, const std::string& path)>;

// Asks `faults` at each call for a path in `folder`, from the calling thread. Null ends that.
// Meanwhile, fsync does not wait for the disk. Not thread-safe.
void SetVolumeFaults(const std::string& folder, VolumeFaults faults);

}  // namespace grapevine
