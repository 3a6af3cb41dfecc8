#include "cli/nodes/join_credentials.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <sstream>

#include "absl/strings/ascii.h"
#include "base/secret.h"
#include "base/tcp_address.h"
#include "cli/nodes/head_state.h"
#include "fmt/format.h"

namespace grapevine::nodes {
namespace {

constexpr size_t kHalfToken = 16;                // characters: 80 bits
constexpr size_t kMaxTokenFileBytes = 64 << 20;  // a HeadState has the job's graph

absl::Status CheckToken(std::string_view token, std::string_view name) {
  if (token.size() == 2 * kHalfToken &&
      token.find_first_not_of(kSecretLetters) == std::string_view::npos) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(
      fmt::format("{} must be the {} digits and letters that the head shows, got {} characters",
                  name, 2 * kHalfToken, token.size()));
}

std::optional<JoinCredentials> ParseArguments(std::istream& text) {
  JoinCredentials credentials;
  std::string option;
  text >> credentials.address >> option >> credentials.token;
  if (option != "--token" || !CheckCredentials(credentials).ok()) return std::nullopt;
  return credentials;
}

}  // namespace

std::string MakeToken(std::string_view authority) {
  return HashText(authority, kHalfToken) + RandomText(kHalfToken);
}

bool IsTokenOf(std::string_view token, std::string_view authority) {
  return token.starts_with(HashText(authority, kHalfToken));
}

absl::Status CheckCredentials(const JoinCredentials& credentials, std::string_view token_name) {
  const std::string& address = credentials.address;
  const size_t colon = address.rfind(':');
  const auto ports =
      colon == std::string::npos ? std::nullopt : ParsePorts(address.substr(colon + 1));
  if (!ports || ports->first == 0 || ports->first != ports->last || HostIn(address).empty()) {
    return absl::InvalidArgumentError(
        fmt::format("the address must be HOST:PORT, as the head shows it, got '{}'", address));
  }
  if (address.find(':') != colon && !address.starts_with('[')) {
    return absl::InvalidArgumentError(
        fmt::format("an IPv6 address must be [HOST]:PORT, with brackets, got '{}'", address));
  }
  return CheckToken(credentials.token, token_name);
}

std::string ToArguments(const JoinCredentials& credentials) {
  return fmt::format("{} --token {}", credentials.address, credentials.token);
}

std::optional<JoinCredentials> ReadCredentials(const std::string& file) {
  std::ifstream text(file);
  return ParseArguments(text);
}

// Reads the file only once, since it may be a pipe.
absl::StatusOr<JoinCredentials> ReadTokenFile(const std::string& file) {
  const int fd = open(file.c_str(), O_RDONLY | O_CLOEXEC);
  std::string text;
  ssize_t bytes = fd < 0 ? -1 : 1;
  while (bytes > 0 && text.size() < kMaxTokenFileBytes) {
    char piece[4096];
    bytes = read(fd, piece, sizeof piece);
    if (bytes > 0) text.append(piece, static_cast<size_t>(bytes));
  }
  const int error = errno;
  if (fd >= 0) close(fd);
  if (bytes < 0) {
    return absl::InvalidArgumentError(
        fmt::format("--token-file: cannot read {}: {}", file, std::strerror(error)));
  }
  std::istringstream words(text);
  if (const auto credentials = ParseArguments(words)) return *credentials;
  if (const auto state = ParseHeadState(text)) text = state->token;
  absl::StripAsciiWhitespace(&text);
  absl::Status status = CheckToken(text, "--token-file: the content of " + file);
  if (!status.ok()) return status;
  return JoinCredentials{.token = text};
}

}  // namespace grapevine::nodes
