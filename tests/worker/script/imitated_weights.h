#pragma once

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <span>
#include <vector>

#include "worker/script/rounded_merge.h"
#include "worker/wire/chunk_grid.h"

namespace grapevine::script {

// A script's weights and its use of the shared buffer, as python/grapevine/_weights has them.
class ImitatedWeights {
 public:
  ImitatedWeights(std::span<float> buffer, size_t coded)
      : values(buffer.size()),
        buffer_(buffer),
        coded_(coded),
        codes_(reinterpret_cast<int16_t*>(buffer.data())),
        exponents_(reinterpret_cast<uint8_t*>(codes_ + coded)) {}

  void Take() { std::ranges::copy(buffer_, values.begin()); }
  void PutExactly() { std::ranges::copy(values, buffer_.begin()); }

  void Put(const wire::Range& range) {
    const size_t end = range.offset + range.elements;
    for (size_t i = std::max(range.offset, coded_); i < end; ++i) buffer_[i] = values[i];
    for (size_t first = range.offset; first < std::min(end, coded_); first += kCodeBlock) {
      int exponent = 32;
      for (const float value : std::span(values).subspan(first, kCodeBlock)) {
        if (value != 0)
          exponent = std::max(exponent, std::isfinite(value) ? std::ilogb(value) + 127 : 255);
      }
      exponents_[first / kCodeBlock] = static_cast<uint8_t>(exponent);
      for (size_t i = first; i < first + kCodeBlock; ++i) {
        codes_[i] = static_cast<int16_t>(std::lrint(std::ldexp(values[i], 140 - exponent)));
      }
    }
  }

  void Add(const wire::Range& range) {
    for (size_t i = range.offset; i < range.offset + range.elements; ++i) {
      values[i] += i < coded_
                       ? std::ldexp(static_cast<float>(codes_[i]), exponents_[i / kCodeBlock] - 140)
                       : buffer_[i];
    }
  }

  std::vector<float> values;

 private:
  const std::span<float> buffer_;
  const size_t coded_;
  int16_t* const codes_;
  uint8_t* const exponents_;
};

}  // namespace grapevine::script
