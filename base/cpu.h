#pragma once

namespace grapevine {

// Whether the processor has AVX2 and FMA.
inline bool HasAvx2() {
#if defined(__x86_64__)
  static const bool kHas = __builtin_cpu_supports("avx2") && __builtin_cpu_supports("fma");
  return kHas;
#else
  return false;
#endif
}

// Whether it also has AVX-512 F, DQ and VL.
inline bool HasAvx512() {
#if defined(__x86_64__)
  static const bool kHas = HasAvx2() && __builtin_cpu_supports("avx512f") &&
                           __builtin_cpu_supports("avx512dq") && __builtin_cpu_supports("avx512vl");
  return kHas;
#else
  return false;
#endif
}

}  // namespace grapevine
