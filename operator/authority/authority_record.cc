#include "operator/authority/authority_record.h"

#include <utility>

#include "absl/strings/escaping.h"
#include "api/object_fields.h"
#include "fmt/format.h"

namespace grapevine::authority {
namespace {

using nlohmann::json;

constexpr char kVersion[] = "version";
constexpr char kVersionNow[] = "1";  // the first releases wrote the same without a version
constexpr char kCertificate[] = "tls.crt";
constexpr char kKey[] = "tls.key";
constexpr char kNextCertificate[] = "next.crt";
constexpr char kNextKey[] = "next.key";
constexpr char kPreviousCertificate[] = "previous.crt";

absl::StatusOr<KeyAndCertificate> New(api::WallTime now, const AuthorityTimes& times) {
  return MakeAuthority({.from = now - kBackdated, .until = now + times.lifetime});
}

// Empty if there is no such entry.
absl::StatusOr<std::string> Read(const json& data, const char* entry) {
  const auto found = data.find(entry);
  if (found == data.end()) return std::string();
  std::string text;
  if (!found->is_string() || !absl::Base64Unescape(found->get_ref<const std::string&>(), &text)) {
    return absl::InvalidArgumentError(fmt::format("data.{} must be base64 text", entry));
  }
  return text;
}

absl::StatusOr<KeyAndCertificate> ReadPair(const json& data, const char* key,
                                           const char* certificate) {
  KeyAndCertificate pair;
  for (const auto& [entry, text] : {std::pair(key, &pair.key), {certificate, &pair.certificate}}) {
    absl::StatusOr<std::string> read = Read(data, entry);
    if (!read.ok()) return read.status();
    *text = *std::move(read);
  }
  return pair;
}

absl::Status CheckAuthority(const KeyAndCertificate& pair, const char* key,
                            const char* certificate) {
  absl::Status status = CheckPair(pair);
  if (status.ok()) return status;
  return absl::InvalidArgumentError(
      fmt::format("data.{} and data.{}: {}", key, certificate, std::string(status.message())));
}

}  // namespace

std::string Trusted(const AuthorityRecord& record) {
  return record.current.certificate + (record.next ? record.next->certificate : "") +
         record.previous;
}

absl::StatusOr<AuthorityRecord> Renewed(const std::optional<AuthorityRecord>& record,
                                        api::WallTime now, const AuthorityTimes& times) {
  if (!record) {
    absl::StatusOr<KeyAndCertificate> first = New(now, times);
    if (!first.ok()) return first.status();
    return AuthorityRecord{.current = *std::move(first)};
  }
  AuthorityRecord renewed = *record;
  const absl::StatusOr<Validity> current = ValidityOf(renewed.current.certificate);
  if (!current.ok()) return current.status();
  if (!renewed.next && now >= current->until - times.make_before) {
    absl::StatusOr<KeyAndCertificate> next = New(now, times);
    if (!next.ok()) return next.status();
    renewed.next = *std::move(next);
  }
  if (renewed.next && now >= current->until - times.use_before) {
    renewed.previous = renewed.current.certificate;
    renewed.current = *std::exchange(renewed.next, std::nullopt);
  }
  if (renewed.previous.empty()) return renewed;
  const absl::StatusOr<Validity> previous = ValidityOf(renewed.previous);
  if (!previous.ok()) return previous.status();
  if (now >= previous->until) renewed.previous.clear();
  return renewed;
}

json ToSecretData(const AuthorityRecord& record) {
  json data = {{kVersion, absl::Base64Escape(kVersionNow)},
               {kCertificate, absl::Base64Escape(record.current.certificate)},
               {kKey, absl::Base64Escape(record.current.key)}};
  if (record.next) {
    data[kNextCertificate] = absl::Base64Escape(record.next->certificate);
    data[kNextKey] = absl::Base64Escape(record.next->key);
  }
  if (!record.previous.empty()) {
    data[kPreviousCertificate] = absl::Base64Escape(record.previous);
  }
  return data;
}

absl::StatusOr<AuthorityRecord> FromSecret(const json& secret) {
  const json& data = api::Child(secret, "data");
  if (!data.is_object()) return absl::InvalidArgumentError("data must be a mapping");
  const absl::StatusOr<std::string> version = Read(data, kVersion);
  if (!version.ok()) return version.status();
  if (!version->empty() && *version != kVersionNow) {
    return absl::InvalidArgumentError(
        fmt::format("data.{} must be {}, got {}: a later release wrote this Secret", kVersion,
                    kVersionNow, *version));
  }
  AuthorityRecord record;
  absl::StatusOr<KeyAndCertificate> current = ReadPair(data, kKey, kCertificate);
  if (!current.ok()) return current.status();
  absl::Status status = CheckAuthority(*current, kKey, kCertificate);
  if (!status.ok()) return status;
  record.current = *std::move(current);
  if (data.contains(kNextKey) || data.contains(kNextCertificate)) {
    absl::StatusOr<KeyAndCertificate> next = ReadPair(data, kNextKey, kNextCertificate);
    if (!next.ok()) return next.status();
    status = CheckAuthority(*next, kNextKey, kNextCertificate);
    if (!status.ok()) return status;
    record.next = *std::move(next);
  }
  absl::StatusOr<std::string> previous = Read(data, kPreviousCertificate);
  if (!previous.ok()) return previous.status();
  if (!previous->empty() && !ValidityOf(*previous).ok()) {
    return absl::InvalidArgumentError(
        fmt::format("data.{} must be a certificate", kPreviousCertificate));
  }
  record.previous = *std::move(previous);
  return record;
}

}  // namespace grapevine::authority
