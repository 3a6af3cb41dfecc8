#pragma once

#include <cstddef>

#include "worker/builtin/backend/cuda/device.h"
#include "worker/wire/encoding.h"

// What an exchange does with weights in GPU memory, like wire/average.h for host memory. All
// pointers are to GPU memory, at the start of an allocation or aligned to 4 bytes.
namespace grapevine::backend::cuda {

using api::Encoding;

// Floats of scratch for chunks of at most `size`, which also suffice for whole models.
size_t ExchangeScratch(size_t size);

// Like wire::Encode. Nothing else may change `values` meanwhile. REQUIRES: not kFloat32, which
// needs only a copy.
void EncodeChunk(Stream stream, Encoding encoding, const float* values, size_t size, float* scratch,
                 std::byte* out);

struct MixSums {
  double distance_sq, norm_sq;  // see wire::MixResult
};

// Like wire::MixInto. Others may add to `weights` meanwhile.
void MixChunk(Stream stream, Encoding encoding, const std::byte* own, const std::byte* peer,
              size_t size, float* scratch, float* weights, MixSums* sums);

// For links::Link::BeginAverage; `others` belong to another process on the same GPU.
void AverageInPlace(Stream stream, size_t size, float* scratch, float* weights, float* others,
                    MixSums* sums);

}  // namespace grapevine::backend::cuda
