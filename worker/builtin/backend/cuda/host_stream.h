#pragma once

#include <functional>

// The stream for kernels that are compiled for the CPU: runs them one after the other. On a GPU
// this type is the driver's own. Thread-compatible.
struct CUstream_st {
  virtual ~CUstream_st() = default;
  virtual void Run(std::function<void()> kernel) = 0;
};
