#include "operator/kube/credentials.h"

#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "api/object_fields.h"
#include "api/object_meta.h"
#include "base/log.h"
#include "base/volume_read.h"
#include "fmt/format.h"
#include "nlohmann/json.hpp"
#include "operator/kube/json_text.h"

namespace grapevine::kube {
namespace {

using nlohmann::json;

constexpr size_t kMaxFile = 1 << 20;
constexpr auto kBeforeExpiry = std::chrono::seconds(10);

absl::StatusOr<std::string> ReadSecret(const std::string& path) {
  std::string text = ReadWholeFile(path).value_or("");
  if (text.empty() || text.size() > kMaxFile) {
    return absl::NotFoundError(path + ": cannot be read, or is empty");
  }
  return text;
}

// Sets `text` to that of `material`, read from its file if it has one. If that cannot be read, the
// previous text stays.
absl::Status Renew(const Material& material, std::string& text) {
  if (!material.text.empty() || material.file.empty()) {
    if (text.empty()) text = material.text;
    return absl::OkStatus();
  }
  absl::StatusOr<std::string> read = ReadSecret(material.file);
  if (read.ok()) {
    text = *std::move(read);
    return absl::OkStatus();
  }
  if (text.empty()) return read.status();
  LogWarn("{}; its previous content is used", std::string(read.status().message()));
  return absl::OkStatus();
}

// Reads RFC 3339 as Go writes it: in UTC, or with the offset of a time zone, +01:00.
std::optional<api::WallTime> ParseExpiry(const std::string& text) {
  constexpr size_t kOffset = 6;
  const size_t at = text.size() < kOffset ? 0 : text.size() - kOffset;
  if (text.empty() || (text[at] != '+' && text[at] != '-')) return api::ParseWallTime(text);
  const std::optional<api::WallTime> local = api::ParseWallTime(text.substr(0, at) + "Z");
  // An offset looks like a time of day, so the same function can read it.
  const auto day = api::ParseWallTime(fmt::format("1970-01-01T{}:00Z", text.substr(at + 1)));
  if (!local || !day) return std::nullopt;
  return text[at] == '+' ? *local - day->time_since_epoch() : *local + day->time_since_epoch();
}

json ExecInfo(const ExecPlugin& plugin, const Access& access, const std::string& authority) {
  json info = {{"apiVersion", plugin.api_version},
               {"kind", "ExecCredential"},
               {"spec", {{"interactive", false}}}};
  if (plugin.provide_cluster) {
    json& cluster = info["spec"]["cluster"];
    cluster["server"] = access.server;
    if (!access.tls_server_name.empty()) cluster["tls-server-name"] = access.tls_server_name;
    if (access.insecure) cluster["insecure-skip-tls-verify"] = true;
    if (!plugin.cluster_config.empty()) cluster["config"] = ParseJson(plugin.cluster_config);
    if (!authority.empty()) {
      cluster["certificate-authority-data"] = absl::Base64Escape(authority);
    }
  }
  return info;
}

}  // namespace

absl::StatusOr<PluginAnswer> ReadPluginAnswer(const std::string& text,
                                              const std::string& api_version) {
  const json answer = ParseJson(text);
  if (api::Text(answer, "kind") != "ExecCredential") {
    return absl::UnauthenticatedError("it did not print an ExecCredential");
  }
  if (api::Text(answer, "apiVersion") != api_version) {
    return absl::UnauthenticatedError(fmt::format("it answered in version \"{}\", not {}",
                                                  api::Text(answer, "apiVersion"), api_version));
  }
  const json& status = api::Child(answer, "status");
  if (!status.is_object()) return absl::UnauthenticatedError("it printed no status");
  PluginAnswer result{.token = api::Text(status, "token"),
                      .certificate = api::Text(status, "clientCertificateData"),
                      .key = api::Text(status, "clientKeyData")};
  if (result.certificate.empty() != result.key.empty()) {
    return absl::UnauthenticatedError("it printed only one of certificate and key");
  }
  if (result.token.empty() && result.certificate.empty()) {
    return absl::UnauthenticatedError("it printed neither a token nor a certificate");
  }
  if (const std::string expires = api::Text(status, "expirationTimestamp"); !expires.empty()) {
    result.expires = ParseExpiry(expires);
    if (!result.expires) {
      return absl::UnauthenticatedError(
          "expirationTimestamp must be a time such as 2026-05-01T09:30:00Z");
    }
  }
  return result;
}

Credentials::Credentials(Access access, const Clock* clock, RunPlugin run_plugin)
    : access_(std::move(access)), clock_(clock), run_plugin_(std::move(run_plugin)) {
  // As in client-go, a user's own token or certificate comes before the plugin. So the plugin only
  // runs once the server has rejected them.
  plugin_ran_ = !access_.token.empty() || !access_.certificate.empty();
}

absl::StatusOr<Identity> Credentials::Get() {
  MutexLock lock(mutex_);
  const Identity before = identity_;
  if (!read_at_ || clock_->Now() - *read_at_ >= kReread) {
    if (absl::Status status = ReadFilesLocked(); !status.ok()) return status;
    read_at_ = clock_->Now();
  }
  const bool expired = expires_ && std::chrono::system_clock::now() >= *expires_ - kBeforeExpiry;
  if (access_.exec && (!plugin_ran_ || expired)) {
    if (absl::Status status = RunPluginLocked(); !status.ok()) return status;
  }
  const bool same = before.authority == identity_.authority &&
                    before.certificate == identity_.certificate && before.key == identity_.key;
  if (!same || identity_.tls_version == 0) ++identity_.tls_version;
  return identity_;
}

bool Credentials::OnUnauthorized(const std::string& token) {
  MutexLock lock(mutex_);
  if (token != identity_.token) return true;  // it has changed since
  if (access_.exec && plugin_ran_) {
    plugin_ran_ = false;
    return true;
  }
  if (access_.token.file.empty()) return false;
  read_at_.reset();
  const absl::StatusOr<std::string> now = ReadSecret(access_.token.file);
  return now.ok() && absl::StripTrailingAsciiWhitespace(*now) != token;
}

absl::Status Credentials::ReadFilesLocked() {
  absl::Status status = Renew(access_.authority, identity_.authority);
  if (!access_.exec || !access_.certificate.empty()) {
    status.Update(Renew(access_.certificate, identity_.certificate));
    status.Update(Renew(access_.key, identity_.key));
  }
  if (!access_.exec || !access_.token.empty()) {
    status.Update(Renew(access_.token, identity_.token));
    absl::StripTrailingAsciiWhitespace(&identity_.token);
  }
  return status;
}

absl::Status Credentials::RunPluginLocked() {
  const ExecPlugin& plugin = *access_.exec;
  const auto failed = [&](const absl::Status& why) {
    return absl::UnauthenticatedError(fmt::format(
        "the credential plugin {} failed: {}{}{}", plugin.command, std::string(why.message()),
        plugin.install_hint.empty() ? "" : "; ", plugin.install_hint));
  };
  const absl::StatusOr<std::string> printed =
      run_plugin_(plugin, ExecInfo(plugin, access_, identity_.authority).dump());
  if (!printed.ok()) return failed(printed.status());
  absl::StatusOr<PluginAnswer> answer = ReadPluginAnswer(*printed, plugin.api_version);
  if (!answer.ok()) return failed(answer.status());
  identity_.token = std::move(answer->token);
  if (!answer->certificate.empty()) {
    identity_.certificate = std::move(answer->certificate);
    identity_.key = std::move(answer->key);
  }
  expires_ = answer->expires;
  plugin_ran_ = true;
  return absl::OkStatus();
}

}  // namespace grapevine::kube
