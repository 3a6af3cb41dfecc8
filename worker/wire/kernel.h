#pragma once

// Marks a function that is compiled for several instruction sets, of which the loader picks one.
// Sanitizers cannot follow the loader's indirect functions, so with them only the portable version
// is built.
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
#define GRAPEVINE_CLONED
#elif defined(__has_feature)
#if __has_feature(address_sanitizer) || __has_feature(thread_sanitizer) || \
    __has_feature(memory_sanitizer)
#define GRAPEVINE_CLONED
#endif
#endif
#if !defined(GRAPEVINE_CLONED) && defined(__x86_64__)
#define GRAPEVINE_CLONED __attribute__((target_clones("avx512f", "avx2", "default")))
#elif !defined(GRAPEVINE_CLONED)
#define GRAPEVINE_CLONED
#endif

namespace grapevine::wire {

// As wide as an AVX2 register. Compilers split wider vectors badly for CPUs without wider
// registers, and CPUs that have them are limited by memory anyway.
typedef float Floats __attribute__((vector_size(32)));

// 1.5 * 2^23: adding it leaves the rounded integer in the low bits of a small float.
inline constexpr float kRoundingMagic = 12582912.0f;

}  // namespace grapevine::wire
