#pragma once

#include <bit>
#include <cstdint>

// The element types of tensors, with the same arithmetic on a GPU and on a CPU.
#ifdef __CUDACC__
#define GRAPEVINE_EVERYWHERE __host__ __device__
#else
#define GRAPEVINE_EVERYWHERE
#endif

namespace grapevine::backend {

// The upper half of a float32, rounded to nearest even. In memory the same as __nv_bfloat16 and
// oneDNN's bf16.
struct BFloat16 {
  BFloat16() = default;
  GRAPEVINE_EVERYWHERE BFloat16(float value) : bits(Round(value)) {}  // NOLINT: like other numbers
  // Without this operator, loops would copy a whole object and would not be vectorised.
  GRAPEVINE_EVERYWHERE BFloat16& operator=(float value) {
    bits = Round(value);
    return *this;
  }
  GRAPEVINE_EVERYWHERE operator float() const {  // NOLINT: the same
    return std::bit_cast<float>(static_cast<uint32_t>(bits) << 16);
  }

  uint16_t bits;

 private:
  GRAPEVINE_EVERYWHERE static uint16_t Round(float value) {
    const auto whole = std::bit_cast<uint32_t>(value);
    const uint32_t rounded = (whole + 0x7fff + (whole >> 16 & 1)) >> 16;
    // Rounding could carry a NaN's bits into infinity.
    return static_cast<uint16_t>(value != value ? 0x7fc0 : rounded);
  }
};

}  // namespace grapevine::backend
