#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/clock.h"
#include "base/mutex.h"
#include "operator/kube/kubeconfig.h"

namespace grapevine::kube {

// The certificates, key and token in use now. PEM texts; empty for none.
struct Identity {
  std::string authority;
  std::string certificate;
  std::string key;
  std::string token;
  // Changes with any of the three TLS texts: older connections still use the old ones.
  uint64_t tls_version = 0;
};

// Runs the plugin with KUBERNETES_EXEC_INFO set to `info` and returns what it printed; must end
// within kPluginLimit.
using RunPlugin =
    std::function<absl::StatusOr<std::string>(const ExecPlugin& plugin, const std::string& info)>;
inline constexpr Duration kPluginLimit = 30s;

// Keeps the credentials of an Access fresh. It reads files again every 50 s (a token that a kubelet
// rotates is valid for an hour), and runs an exec plugin again when its credentials have expired or
// the server rejects them. If a file cannot be read, its previous text stays in use. Thread-safe; a
// plugin runs on the calling thread, while others wait.
class Credentials {
 public:
  static constexpr Duration kReread = 50s;

  // `clock` must outlive it.
  Credentials(Access access, const Clock* clock, RunPlugin run_plugin);

  // NotFound if a file is missing, Unauthenticated if the plugin fails.
  absl::StatusOr<Identity> Get();
  // Call it when the server has rejected `token` (401): the next Get renews the credentials, unless
  // that has happened already. True if another try may succeed.
  bool OnUnauthorized(const std::string& token);

 private:
  absl::Status ReadFilesLocked() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::Status RunPluginLocked() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const Access access_;
  const Clock* const clock_;
  const RunPlugin run_plugin_;

  Mutex mutex_;
  Identity identity_ ABSL_GUARDED_BY(mutex_);
  std::optional<Time> read_at_ ABSL_GUARDED_BY(mutex_);
  bool plugin_ran_ ABSL_GUARDED_BY(mutex_) = false;
  std::optional<std::chrono::system_clock::time_point> expires_ ABSL_GUARDED_BY(mutex_);
};

// What a plugin printed, an ExecCredential of `api_version`. Pure.
struct PluginAnswer {
  std::string token;
  std::string certificate;
  std::string key;
  std::optional<std::chrono::system_clock::time_point> expires;
};
absl::StatusOr<PluginAnswer> ReadPluginAnswer(const std::string& text,
                                              const std::string& api_version);

}  // namespace grapevine::kube
