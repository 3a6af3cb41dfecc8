#include "cli/nodes/join_credentials.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>

#include "base/secret.h"
#include "base/tcp_address.h"
#include "fmt/format.h"

namespace grapevine::nodes {
namespace {

constexpr size_t kHalfToken = 16;  // characters: 80 bits

}  // namespace

std::string MakeToken(std::string_view authority) {
  return HashText(authority, kHalfToken) + RandomText(kHalfToken);
}

bool IsTokenOf(std::string_view token, std::string_view authority) {
  return token.starts_with(HashText(authority, kHalfToken));
}

absl::Status CheckCredentials(const JoinCredentials& credentials) {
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
  const std::string& token = credentials.token;
  if (token.size() != 2 * kHalfToken ||
      token.find_first_not_of(kSecretLetters) != std::string::npos) {
    return absl::InvalidArgumentError(fmt::format(
        "--token must be the {} digits and letters that the head shows, got {} characters",
        2 * kHalfToken, token.size()));
  }
  return absl::OkStatus();
}

std::string ToArguments(const JoinCredentials& credentials) {
  return fmt::format("{} --token {}", credentials.address, credentials.token);
}

std::optional<JoinCredentials> ReadCredentials(const std::string& file) {
  JoinCredentials credentials;
  std::string option;
  std::ifstream(file) >> credentials.address >> option >> credentials.token;
  if (option != "--token" || !CheckCredentials(credentials).ok()) return std::nullopt;
  return credentials;
}

absl::Status WritePrivately(const std::string& file, std::string_view text) {
  std::error_code ignored;  // the file then cannot be made
  std::filesystem::create_directories(std::filesystem::path(file).parent_path(), ignored);
  std::string draft = file + ".XXXXXX";
  const int fd = mkostemp(draft.data(), O_CLOEXEC);
  bool written = fd >= 0;
  while (written && !text.empty()) {
    const ssize_t bytes = write(fd, text.data(), text.size());
    written = bytes > 0;
    if (written) text.remove_prefix(static_cast<size_t>(bytes));
  }
  if (fd >= 0) written = close(fd) == 0 && written;
  if (written && rename(draft.c_str(), file.c_str()) == 0) return absl::OkStatus();
  const int error = errno;
  if (fd >= 0) unlink(draft.c_str());
  return absl::UnavailableError(
      fmt::format("{} cannot be written: {}", file, std::strerror(error)));
}

}  // namespace grapevine::nodes
