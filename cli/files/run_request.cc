#include "cli/files/run_request.h"

#include <algorithm>
#include <filesystem>
#include <string_view>
#include <thread>

#include "base/secret.h"
#include "base/text.h"
#include "base/volume_read.h"
#include "cli/files/private_write.h"
#include "fmt/format.h"

namespace grapevine::files {
namespace {

constexpr Duration kRequestTurn = 50ms;
constexpr uintmax_t kLongestRequest = 4096;

// `grapevine submit` leaves out files named *.key.
std::string RequestFile(const RunFolder& folder, RequestKind kind) {
  return folder.path() +
         (kind == RequestKind::kStop ? "/.request-stop.key" : "/.request-scale.key");
}

}  // namespace

absl::Status SendRequest(const RunFolder& folder, RequestKind kind, int value, Duration timeout) {
  const absl::StatusOr<std::string> token = ReadWholeFile(folder.web_token_file());
  if (!token.ok()) {
    return absl::UnavailableError(
        fmt::format("this needs the run's token: {}", std::string(token.status().message())));
  }
  const std::string file = RequestFile(folder, kind);
  if (absl::Status status = WriteSecret(file, fmt::format("{}{}", *token, value)); !status.ok()) {
    return status;
  }
  std::error_code error;
  for (Duration waited = 0s; waited < timeout; waited += kRequestTurn) {
    if (!std::filesystem::exists(file, error) && !error) return absl::OkStatus();
    std::this_thread::sleep_for(kRequestTurn);
  }
  if (!std::filesystem::remove(file, error) && !error) return absl::OkStatus();
  return absl::DeadlineExceededError(
      fmt::format("the run has not answered in {:.0f} s; it may be paused", ToSeconds(timeout)));
}

std::optional<int> TakeRequest(const RunFolder& folder, RequestKind kind,
                               const std::string& token) {
  const std::string file = RequestFile(folder, kind);
  std::error_code error;
  if (std::filesystem::file_size(file, error) > kLongestRequest) return std::nullopt;  // or missing
  const absl::StatusOr<std::string> text = ReadWholeFile(file);
  if (!text.ok() || !std::filesystem::remove(file, error)) return std::nullopt;
  if (!IsSameSecret(std::string_view(*text).substr(0, token.size()), token)) return std::nullopt;
  return ParseNumber<int>(std::string_view(*text).substr(token.size()));
}

absl::Status CheckScale(int workers, int min_workers, int max_workers) {
  if (workers >= min_workers && workers <= max_workers) return absl::OkStatus();
  return absl::InvalidArgumentError(fmt::format(
      "the number of workers must be from {} to {} (minReplicas and maxReplicas), got {}",
      min_workers, max_workers, workers));
}

}  // namespace grapevine::files
