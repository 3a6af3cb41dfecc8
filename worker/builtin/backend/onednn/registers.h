#pragma once

#include <cstddef>
#include <cstring>
#include <type_traits>
#include <utility>

#include "worker/builtin/backend/onednn/lanes.h"

// For loops that keep their sums in the registers of AVX2, or of AVX-512 in sources that define
// GRAPEVINE_AVX512. Only for sources of this folder; each gets its own copy.
namespace grapevine::backend::onednn {
namespace {

#if !defined(__x86_64__)
#define GRAPEVINE_REGISTERS
#elif defined(GRAPEVINE_AVX512)
#define GRAPEVINE_REGISTERS target("avx512f,avx512dq,avx512vl,fma"),
#else
#define GRAPEVINE_REGISTERS target("avx2,fma"),
#endif
#define GRAPEVINE_KERNEL __attribute__((GRAPEVINE_REGISTERS noinline))
// For functions that a kernel calls: they are inlined into it.
#define GRAPEVINE_IN_KERNEL __attribute__((GRAPEVINE_REGISTERS always_inline))

// How many sums a loop keeps in registers: together with the operands of a multiplication they fill
// all 16, or 32 with AVX-512. kLeastSums are enough to hide the latency of an addition.
#if defined(GRAPEVINE_AVX512)
constexpr int kSums = 24;
constexpr int kLeastSums = 16;
#else
constexpr int kSums = 12;
constexpr int kLeastSums = 8;
#endif

// Calls body(0), ..., body(N - 1) with constants, since an array can only stay in registers if all
// its indices are constants.
template <typename Body, int... kIndex>
GRAPEVINE_IN_KERNEL inline void Unroll(const Body& body, std::integer_sequence<int, kIndex...>) {
  (body(std::integral_constant<int, kIndex>()), ...);
}
template <int N, typename Body>
GRAPEVINE_IN_KERNEL inline void ForEach(const Body& body) {
  Unroll(body, std::make_integer_sequence<int, N>());
}

GRAPEVINE_IN_KERNEL inline Lanes Load(const float* from) {
  Lanes lanes;
  std::memcpy(&lanes, from, sizeof lanes);
  return lanes;
}
GRAPEVINE_IN_KERNEL inline void AddTo(float* to, const Lanes& lanes) {
  Store(Load(to) + lanes, to);
}

}  // namespace
}  // namespace grapevine::backend::onednn
