#pragma once

namespace grapevine {

// Raises the soft limit of open files to the hard one: many systems start with 1024, and each
// member, worker and connection needs some. Call it once, at the start.
void RaiseOpenFilesLimit();

// Restores the original limit for a program that this process starts, since some cannot handle a
// high one. Call it between fork and exec.
void RestoreOpenFilesLimit();

}  // namespace grapevine
