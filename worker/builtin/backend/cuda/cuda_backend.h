#pragma once

#include <memory>

#include "worker/builtin/backend/backend.h"
#include "worker/builtin/backend/cuda/device.h"

namespace grapevine::backend::cuda {

// Uses the vendor's libraries for products and our own kernels for the rest, all on the device's
// one stream. A call returns before its work is done, unless it reads into ordinary host memory.
std::unique_ptr<Backend> MakeBackend(std::unique_ptr<Device> device, Precision precision);

}  // namespace grapevine::backend::cuda
