#pragma once

#include "tests/tidy/source_tree.h"

namespace grapevine::tidy {

// The layer law. A file may include its own folder; from lower floors, only what comes before it in
// the table of layers.cc; and from its own floor, only what that table grants. An adapter (F3) may
// include another only if it extends it, and only the assembly (the files that lie directly in
// operator/ and worker/) names adapters. The worker uses only api and base of the
// operator; the operator uses nothing of the worker. Tests may include everything.
Findings CheckIncludes(const SourceTree& tree);

// Each folder links what it includes and nothing else: its CMakeLists.txt states the same law.
Findings CheckLinks(const SourceTree& tree);

// What only some folders may include of the outside: gRPC, Prometheus, oneDNN, curses, CLI11; and
// what pure logic (F1) may not: threads, files, logs, clocks.
Findings CheckOutside(const SourceTree& tree);

// The floor of a file of operator/ or worker/; -1 for one that has no room.
int FloorOf(std::string_view path);

}  // namespace grapevine::tidy
