#pragma once

namespace grapevine {

// If a thread cannot be started or memory cannot be allocated, and nothing catches the exception,
// the process prints the limits that may be the cause and exits with 1. Call it once, at the start.
void ExplainResourceFailures();

}  // namespace grapevine
