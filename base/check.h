#pragma once

#include <cstdio>
#include <cstdlib>

// Only for bugs: prints file, line and condition, and aborts. Faults from outside (input, peers,
// disks) are an absl::Status or an ordinary event instead.
#define GRAPEVINE_CHECK(condition)                                                       \
  do {                                                                                   \
    if (!(condition)) [[unlikely]] {                                                     \
      std::fprintf(stderr, "%s:%d: check failed: %s\n", __FILE__, __LINE__, #condition); \
      std::abort();                                                                      \
    }                                                                                    \
  } while (false)
