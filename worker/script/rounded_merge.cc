#include "worker/script/rounded_merge.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cmath>
#include <cstring>
#include <limits>

#include "worker/train/finite.h"
#include "worker/wire/kernel.h"

namespace grapevine::script {
namespace {

constexpr int kLeastExponent = 32, kNotFinite = 255;
// Within these, only AddChanges has to check that its results fit into 16 bits.
constexpr int16_t kMostCode = 1 << 14, kMostOffset = 1 << 13, kMostUpdate = kMostOffset - 1;

using wire::Floats;
typedef int32_t Ints __attribute__((vector_size(32)));
typedef int16_t Shorts __attribute__((vector_size(32)));
constexpr size_t kFloats = sizeof(Floats) / sizeof(float), kShorts = 2 * kFloats;
// Codes of 16 bits that are read so far ahead arrive from memory in time.
constexpr size_t kAhead = 1024;

using Block = std::array<float, kCodeBlock>;

// Vectors are never passed by value, since the clones would pass them in different ways.
template <typename Vector, typename Element>
[[gnu::always_inline]] inline void Load(Vector& to, const Element* from) {
  std::memcpy(&to, from, sizeof to);
}

template <typename Vector, typename Element>
[[gnu::always_inline]] inline void Store(Element* to, const Vector& from) {
  std::memcpy(to, &from, sizeof from);
}

template <typename... Arrays>
[[gnu::always_inline]] inline void Prefetch(const Arrays*... arrays) {
  (__builtin_prefetch(arrays + kAhead), ...);
}

// The even and the odd elements. They need no shuffle.
[[gnu::always_inline]] inline void Widen(const Shorts& codes, Floats (&halves)[2]) {
  const auto pairs = reinterpret_cast<Ints>(codes);
  halves[0] = __builtin_convertvector(pairs << 16 >> 16, Floats);
  halves[1] = __builtin_convertvector(pairs >> 16, Floats);
}

float StepOf(int exponent) { return std::bit_cast<float>((exponent - 13) << 23); }
float InverseStepOf(int exponent) { return std::bit_cast<float>((267 - exponent) << 23); }

// To the nearest, with the same magnitude for both signs. NaN becomes -most.
[[gnu::always_inline]] inline int16_t Rounded(float value, float most) {
  const float limited = std::min(most, std::max(-most, value));
  return static_cast<int16_t>(std::bit_cast<int>(limited + wire::kRoundingMagic));
}

[[gnu::always_inline]] inline Block Decoded(const int16_t* codes, int exponent) {
  const float step = StepOf(exponent);
  Block values;
  for (size_t i = 0; i < kCodeBlock; ++i) values[i] = static_cast<float>(codes[i]) * step;
  return values;
}

// Sets a block, with the least exponent that fits it.
[[gnu::always_inline]] inline void Pack(const Block& base, const Block& offsets,
                                        const Block* updates, const RoundedWeights& own,
                                        size_t block) {
  int largest = 0;
  for (size_t i = 0; i < kCodeBlock; ++i) {
    largest = std::max({largest, std::bit_cast<int>(std::abs(base[i])),
                        std::bit_cast<int>(std::abs(2 * offsets[i]))});
  }
  const int exponent = std::clamp(largest >> 23, kLeastExponent, kNotFinite - 1);
  const float inverse_step = InverseStepOf(exponent);
  std::array<int16_t, kCodeBlock> b, o, u;
  for (size_t i = 0; i < kCodeBlock; ++i) {
    b[i] = Rounded(base[i] * inverse_step, kMostCode);
    o[i] = Rounded(offsets[i] * inverse_step, kMostOffset);
  }
  own.exponents[block] = static_cast<uint8_t>(exponent);
  Store(&own.base[block * kCodeBlock], b);
  Store(&own.offsets[block * kCodeBlock], o);
  if (updates == nullptr) return;
  for (size_t i = 0; i < kCodeBlock; ++i) u[i] = Rounded((*updates)[i] * inverse_step, kMostUpdate);
  Store(&own.updates[block * kCodeBlock], u);
}

GRAPEVINE_CLONED void AddUpdateAtNewExponent(const RoundedWeights& own, const Codes& script,
                                             size_t block) {
  const size_t first = block * kCodeBlock;
  const Block weights = Decoded(&script.codes[first], script.exponents[block]);
  Block updates = Decoded(&own.base[first], own.exponents[block]);
  for (size_t i = 0; i < kCodeBlock; ++i) {
    updates[i] = (weights[i] - updates[i]) * static_cast<float>(weights[i] != 0);
  }
  Pack(weights, Decoded(&own.offsets[first], own.exponents[block]), &updates, own, block);
}

GRAPEVINE_CLONED void AddChangesAtNewExponent(const RoundedWeights& own, const float* changes,
                                              size_t block) {
  const size_t first = block * kCodeBlock;
  const int exponent = own.exponents[block];
  Block offsets = Decoded(&own.offsets[first], exponent);
  for (size_t i = 0; i < kCodeBlock; ++i) offsets[i] += changes[i];
  const Block updates = Decoded(&own.updates[first], exponent);
  Pack(Decoded(&own.base[first], exponent), offsets, &updates, own, block);
}

// False, and nothing is added, if a change is not finite.
[[gnu::always_inline]] inline bool AddToBlock(const RoundedWeights& own, const float* changes,
                                              size_t block) {
  const size_t first = block * kCodeBlock;
  const float inverse_step = InverseStepOf(own.exponents[block]);
  std::array<int16_t, kCodeBlock> offsets;
  for (size_t i = 0; i < kCodeBlock; ++i) {
    offsets[i] = Rounded(changes[i] * inverse_step, 2 * kMostOffset + 1);
  }
  Shorts beyond = {};
  for (size_t i = 0; i < kCodeBlock; i += kShorts) {
    Shorts base, offset, change;
    Load(base, &own.base[first + i]);
    Load(offset, &own.offsets[first + i]);
    Load(change, &offsets[i]);
    offset += change;
    const Shorts half = (base >> 1) + (offset >> 1);  // of the weight, which may overflow
    beyond |= ((offset < 0 ? -offset : offset) > kMostOffset) |
              ((half < 0 ? -half : half) >= (kMostCode + kMostOffset) / 2);
    Store(&offsets[i], offset);
  }
  const auto words = std::bit_cast<std::array<uint64_t, 4>>(beyond);
  if ((words[0] | words[1] | words[2] | words[3]) == 0) {
    Store(&own.offsets[first], offsets);
    return true;
  }
  if (!train::AllFinite({changes, kCodeBlock})) return false;
  AddChangesAtNewExponent(own, changes, block);
  return true;
}

}  // namespace

GRAPEVINE_CLONED UpdateNorms MeasureUpdate(const RoundedWeights& own, const Codes& script) {
  if (std::ranges::max(script.exponents) == kNotFinite) return {.update = std::nan("")};
  Floats updates = {}, weights = {};
  for (size_t block = 0; block < own.exponents.size(); ++block) {
    const int16_t *p = &script.codes[block * kCodeBlock], *b = &own.base[block * kCodeBlock];
    Prefetch(p, b);
    const float step = StepOf(script.exponents[block]), old_step = StepOf(own.exponents[block]);
    Floats block_updates = {}, block_weights = {};
    for (size_t i = 0; i < kCodeBlock; i += kShorts) {
      Shorts codes;
      Floats now[2], before[2];
      Load(codes, p + i);
      Widen(codes, now);
      Load(codes, b + i);
      Widen(codes, before);
      for (size_t half = 0; half < 2; ++half) {
        const Floats weight = before[half] * old_step, update = now[half] * step - weight;
        block_updates += update * update;
        block_weights += weight * weight;
      }
    }
    updates += block_updates;
    weights += block_weights;
  }
  UpdateNorms sums;
  for (size_t i = 0; i < kFloats; ++i) {
    sums.update += std::min(float{updates[i]}, std::numeric_limits<float>::max());
    sums.weights += weights[i];
  }
  return sums;
}

GRAPEVINE_CLONED void AddUpdate(const RoundedWeights& own, const Codes& script) {
  for (size_t block = 0; block < own.exponents.size(); ++block) {
    const int16_t* const p = &script.codes[block * kCodeBlock];
    int16_t *b = &own.base[block * kCodeBlock], *u = &own.updates[block * kCodeBlock];
    Prefetch(p, b, u);
    const size_t later = std::min(block + kAhead / kCodeBlock, own.exponents.size() - 1);
    if (script.exponents[later] != own.exponents[later]) Prefetch(&own.offsets[block * kCodeBlock]);
    if (script.exponents[block] != own.exponents[block]) {
      AddUpdateAtNewExponent(own, script, block);
      continue;
    }
    for (size_t i = 0; i < kCodeBlock; i += kShorts) {
      Shorts now, before;
      Load(now, p + i);
      Load(before, b + i);
      const Shorts least = now - kMostUpdate, most = now + kMostUpdate;
      before = before < least ? least : before;
      before = before > most ? most : before;
      const Shorts update = (now - before) & (now != 0);
      Store(u + i, update);
      Store(b + i, now);
    }
  }
}

GRAPEVINE_CLONED void WriteChanges(const RoundedWeights& own, float lookahead,
                                   const Codes& changes) {
  const auto factor = static_cast<int16_t>(lookahead * std::numeric_limits<int16_t>::max());
  int16_t *const b = own.base.data(), *const o = own.offsets.data();
  int16_t *const u = own.updates.data(), *const p = changes.codes.data();
  for (size_t i = 0, elements = own.base.size(); i < elements; i += kCodeBlock) {
    Prefetch(b + i, o + i, p + i);
    std::array<int16_t, kCodeBlock> ahead{};
    if (factor != 0) {
      Prefetch(u + i);
      for (size_t j = 0; j < kCodeBlock; ++j) {
        ahead[j] = static_cast<int16_t>((((u[i + j] * factor) >> 14) + 1) >> 1);
      }
    }
    for (size_t j = 0; j < kCodeBlock; j += kShorts) {
      Shorts base, change, lead;
      Load(base, b + i + j);
      Load(change, o + i + j);
      Load(lead, &ahead[j]);
      change += lead;
      base += change;
      lead = -lead;
      Store(p + i + j, change);
      Store(b + i + j, base);
      Store(o + i + j, lead);
    }
  }
  std::ranges::copy(own.exponents, changes.exponents.begin());
}

GRAPEVINE_CLONED void ReadPredicted(const RoundedWeights& own, float prediction,
                                    std::span<float> out) {
  for (size_t block = 0; block < own.exponents.size(); ++block) {
    const size_t first = block * kCodeBlock;
    const int16_t *b = &own.base[first], *o = &own.offsets[first], *u = &own.updates[first];
    Prefetch(b, o, u);
    float* __restrict const z = &out[first];
    const float step = StepOf(own.exponents[block]);
    for (size_t i = 0; i < kCodeBlock; ++i) {
      const auto weight = static_cast<int16_t>(b[i] + o[i]);
      z[i] = (static_cast<float>(weight) + prediction * static_cast<float>(u[i])) * step;
    }
  }
}

float UpdateAt(const RoundedWeights& own, size_t element) {
  return static_cast<float>(own.updates[element]) * StepOf(own.exponents[element / kCodeBlock]);
}

GRAPEVINE_CLONED void AddChanges(const RoundedWeights& own, std::span<const float> changes) {
  for (size_t block = 0; block < own.exponents.size(); ++block) {
    AddToBlock(own, &changes[block * kCodeBlock], block);
  }
}

GRAPEVINE_CLONED wire::MixResult MixInto(const RoundedWeights& own, const std::byte* sent,
                                         const std::byte* arrived) {
  Floats distances = {}, norms = {};
  for (size_t block = 0; block < own.exponents.size(); ++block) {
    Block changes;
    Floats block_distances = {}, block_norms = {};
    for (size_t i = 0; i < kCodeBlock; i += kFloats) {
      const size_t at = (block * kCodeBlock + i) * sizeof(float);
      Floats mine, theirs;
      Load(mine, sent + at);
      Load(theirs, arrived + at);
      const Floats half = theirs * 0.5f - mine * 0.5f;
      block_distances += half * half;
      block_norms += mine * mine;
      Store(&changes[i], half);
    }
    Prefetch(arrived + block * sizeof changes, arrived + block * sizeof changes + 64);
    distances += block_distances;
    norms += block_norms;
    if (!AddToBlock(own, changes.data(), block)) return {.distance_sq = std::nan("")};
  }
  wire::MixResult sums;
  for (size_t i = 0; i < kFloats; ++i) {
    sums.distance_sq += 4.0 * distances[i];
    sums.norm_sq += norms[i];
  }
  return sums;
}

GRAPEVINE_CLONED void Round(std::span<const float> weights, const RoundedWeights& own) {
  for (size_t block = 0; block < own.exponents.size(); ++block) {
    Block base;
    Load(base, &weights[block * kCodeBlock]);
    Pack(base, {}, nullptr, own, block);
  }
}

GRAPEVINE_CLONED void ReadBase(const RoundedWeights& own, std::span<float> out) {
  for (size_t block = 0; block < own.exponents.size(); ++block) {
    Store(&out[block * kCodeBlock], Decoded(&own.base[block * kCodeBlock], own.exponents[block]));
  }
}

}  // namespace grapevine::script
