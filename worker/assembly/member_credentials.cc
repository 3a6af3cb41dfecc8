#include "worker/assembly/member_credentials.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <cstring>
#include <utility>

#include "base/certificate.h"
#include "fmt/format.h"

namespace grapevine::worker {
namespace {

constexpr size_t kMaxTokenBytes = 16 << 10;

absl::StatusOr<std::string> ReadToken(const std::string& path) {
  std::string token(kMaxTokenBytes + 1, '\0');
  const int fd = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  const ssize_t bytes = fd < 0 ? -1 : read(fd, token.data(), token.size());
  const int error = errno;
  if (fd >= 0) close(fd);
  if (bytes < 0) {
    return absl::NotFoundError(fmt::format(
        "GRAPEVINE_TOKEN: cannot read {}: {}; a worker in a container needs access to this path",
        path, std::strerror(error)));
  }
  token.resize(static_cast<size_t>(bytes));
  while (!token.empty() && (token.back() == '\n' || token.back() == '\r')) token.pop_back();
  if (token.empty() || token.size() > kMaxTokenBytes) {
    return absl::NotFoundError(
        fmt::format("GRAPEVINE_TOKEN must be a file with a token of at most {} bytes, got {} ({})",
                    kMaxTokenBytes, path, token.empty() ? "empty" : "too long"));
  }
  return token;
}

}  // namespace

absl::StatusOr<std::unique_ptr<MemberCredentials>> MemberCredentials::Make(std::string token,
                                                                           std::string trusted) {
  TlsIdentity first{.trusted = std::move(trusted)};
  absl::StatusOr<std::string> key = MakeKey();
  if (!key.ok()) return key.status();
  const auto now = std::chrono::system_clock::now();
  absl::StatusOr<std::string> certificate =
      SignOneself(*key, {.from = now, .until = now + std::chrono::hours(1)});
  if (!certificate.ok()) return certificate.status();
  first.key = *std::move(key);
  first.certificate = *std::move(certificate);
  return std::unique_ptr<MemberCredentials>(
      new MemberCredentials(std::move(token), std::move(first)));
}

MemberCredentials::MemberCredentials(std::string token, TlsIdentity first)
    : token_(std::move(token)), identity_(std::make_shared<const TlsIdentity>(std::move(first))) {}

absl::StatusOr<topology::v1::Proof> MemberCredentials::Prove() {
  absl::StatusOr<std::string> token = ReadToken(token_);
  absl::StatusOr<std::string> key = MakeKey();
  if (!key.ok()) return key.status();
  absl::StatusOr<std::string> request = MakeRequest(*key);
  if (!request.ok()) return request.status();
  topology::v1::Proof proof;
  proof.set_request(*std::move(request));
  MutexLock lock(mutex_);
  if (token.ok()) last_token_ = *token;
  if (last_token_.empty()) return token.status();
  proof.set_token(last_token_);
  next_key_ = *std::move(key);
  return proof;
}

absl::Status MemberCredentials::Take(const topology::v1::Certificate& certificate) {
  MutexLock lock(mutex_);
  const absl::Status status =
      CheckPair({.key = next_key_, .certificate = certificate.certificate()});
  if (!status.ok()) return absl::FailedPreconditionError(status.message());
  identity_ =
      std::make_shared<const TlsIdentity>(TlsIdentity{.key = next_key_,
                                                      .certificate = certificate.certificate(),
                                                      .trusted = certificate.trusted()});
  return absl::OkStatus();
}

std::shared_ptr<const TlsIdentity> MemberCredentials::identity() const {
  MutexLock lock(mutex_);
  return identity_;
}

}  // namespace grapevine::worker
