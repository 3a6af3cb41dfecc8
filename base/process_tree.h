#pragma once

#include <sys/types.h>

#include <vector>

namespace grapevine {

// The children of `root`, their children and so on, whatever their process groups and sessions.
// Reads a file in /proc for each process of the machine.
std::vector<pid_t> DescendantsOf(pid_t root);

// Kills the children of this process and waits for them, until none is left that it may kill. A
// subreaper inherits their children, so it ends all of its descendants. Async-signal-safe.
void KillChildren();

}  // namespace grapevine
