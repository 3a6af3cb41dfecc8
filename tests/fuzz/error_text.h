#pragma once

#include <cstddef>
#include <string>

#include "api/field_reader.h"
#include "tests/fuzz/require.h"

namespace grapevine::fuzz {

// What an error says is a text, and shorter than this.
inline void RequireErrorText(const std::string& message, size_t longest) {
  Require(message.size() < longest, "an endless error");
  Require(api::IsUtf8(message), "an error that is no text");
}

}  // namespace grapevine::fuzz
