#pragma once

#include <filesystem>

namespace grapevine::worker {

// Python packages up to release 0.4 start the node's grapevine-worker, which may have been upgraded
// without them. They need their own, and do not say where they are installed.
//
// Finds that program for the script that made this socket. Empty if no such package is found, or if
// it has no program or the running one. REQUIRES: SIGCHLD is not ignored.
std::filesystem::path FindPackageProgram(int script_socket);

}  // namespace grapevine::worker
