#include "api/decimal.h"

#include <system_error>

#include "base/text.h"
#include "fmt/format.h"

namespace grapevine::api {

std::string FormatDecimal(double value) { return fmt::format("{}", value); }

std::optional<double> ParseDecimal(std::string_view text) {
  if (text.size() > kMaxDecimalLength) return std::nullopt;
  // from_chars accepts "inf" and "nan", and rejects a plus sign.
  if (text.starts_with('+')) {
    text.remove_prefix(1);
    if (text.starts_with('-')) return std::nullopt;
  }
  if (text.find_first_not_of("0123456789.eE+-") != std::string_view::npos) return std::nullopt;
  return ParseNumber<double>(text);
}

}  // namespace grapevine::api
