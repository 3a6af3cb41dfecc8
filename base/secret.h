#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace grapevine {

// Texts of digits and lower-case letters, with 5 bits in each character.

inline constexpr std::string_view kSecretLetters = "0123456789abcdefghjkmnpqrstvwxyz";

// From a cryptographically secure generator.
std::string RandomText(size_t length);

// Made of the SHA-256 of `bytes`. REQUIRES: length <= 32.
std::string HashText(std::string_view bytes, size_t length);

// Compares in constant time.
bool IsSameSecret(std::string_view a, std::string_view b);

}  // namespace grapevine
