#pragma once

#include "tests/tidy/source_tree.h"

namespace grapevine::tidy {

// A file may include its own folder; from lower layers, only what comes before it in the table of
// layers.cc; and from its own layer, only what that table allows. Every top folder may include api/
// and base/, and cli/ may include operator/; operator/ and worker/ never include each other. Tests
// may include everything.
Findings CheckIncludes(const SourceTree& tree);

// Each folder links what it includes and nothing else: its CMakeLists.txt states the same rules.
Findings CheckLinks(const SourceTree& tree);

// What only some folders may include of the outside: gRPC, Prometheus, oneDNN, curses, CLI11; and
// what pure logic (layer 1) may not: threads, files, logs, clocks.
Findings CheckOutside(const SourceTree& tree);

// The layer of a file; -1 if the table does not list its folder.
int LayerOf(std::string_view path);

}  // namespace grapevine::tidy
