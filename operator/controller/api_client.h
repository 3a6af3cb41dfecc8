#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "nlohmann/json.hpp"

namespace grapevine::controller {

// Which collection of the API server: {"grapevine.dev", "v1alpha1", "trainingjobs"} or, for the
// core group, {"", "v1", "pods"}. Create also takes {"", "v1", "pods/NAME/binding"}, which assigns
// a node to a pod. An object without a namespace belongs to "default", unless its kind has no
// namespaces.
struct Resource {
  std::string group;
  std::string version;
  std::string plural;
  bool cluster_wide = false;  // its objects have no namespace: nodes, tokenreviews

  bool operator==(const Resource&) const = default;
};
inline const Resource kPods{"", "v1", "pods"};

struct WatchEvent {
  enum class Type { kAdded, kModified, kDeleted, kBookmark, kError };
  Type type;
  nlohmann::json object;  // the object; for kError a Status
};

// An open watch, which ends when it is destroyed. After the destructor has returned, its callback
// neither runs nor is called again, except for a call that destroyed the watch itself.
// Thread-compatible.
class Watch {
 public:
  virtual ~Watch() = default;
};

struct ListOptions {
  std::string selector;  // labels, as in kubectl -l; empty for all
  // Empty: the newest state. "0": any state that the server has cached, which may be old.
  // Otherwise: a state at least as new as this version.
  std::string resource_version;
  // Applied to each item as soon as it is read, so that a long list is never in memory as a whole.
  // Empty for none.
  std::function<void(nlohmann::json&)> trim;
};

struct WatchOptions {
  std::string selector;  // labels, as in kubectl -l; empty for all
  // Sends events after this version. Empty: starts now, with the existing objects as kAdded.
  std::string resource_version;
};

struct DeleteOptions {
  std::string uid;                // precondition; empty for none
  int grace_period_seconds = -1;  // -1: the object's default
};

// The verbs of the Kubernetes API on JSON objects, which carry apiVersion, kind and metadata.
// Implemented by cli/local (in memory, for `grapevine run` and tests) and by operator/kube.
//
// Errors. The code decides what to do: NotFound; AlreadyExists (Create); Aborted (conflict: read
// again); InvalidArgument (422: never try again); OutOfRange (410: list again); Unavailable and
// DeadlineExceeded (try again later); ResourceExhausted (quota, 429); PermissionDenied;
// Unauthenticated. ApiErrorOf (api_error.h) has the details that the server sent. Thread-safe.
class ApiClient {
 public:
  virtual ~ApiClient() = default;

  virtual absl::StatusOr<nlohmann::json> Get(const Resource&, std::string_view name_space,
                                             std::string_view name) = 0;
  // A List object: metadata.resourceVersion and items. Empty namespace: all of them.
  virtual absl::StatusOr<nlohmann::json> List(const Resource&, std::string_view name_space,
                                              const ListOptions& options) = 0;
  virtual absl::StatusOr<nlohmann::json> Create(const Resource&, const nlohmann::json& object) = 0;
  // Needs metadata.resourceVersion; writes everything but status.
  virtual absl::StatusOr<nlohmann::json> Update(const Resource&, const nlohmann::json& object) = 0;
  // The same, but writes only status.
  virtual absl::StatusOr<nlohmann::json> UpdateStatus(const Resource&,
                                                      const nlohmann::json& object) = 0;
  // A JSON merge patch (RFC 7396) of everything but status. If it names metadata.uid or
  // metadata.resourceVersion and the object has another: Aborted.
  virtual absl::StatusOr<nlohmann::json> Patch(const Resource&, std::string_view name_space,
                                               std::string_view name,
                                               const nlohmann::json& patch) = 0;
  // Server-side apply, with force: creates the object, or sets the given fields and removes those
  // that an earlier Apply set and this one does not. Never writes status.
  virtual absl::StatusOr<nlohmann::json> Apply(const Resource&, const nlohmann::json& object) = 0;
  // Pods are deleted gracefully: they get a deletionTimestamp first, and disappear when their
  // kubelet has ended them.
  virtual absl::Status Delete(const Resource&, std::string_view name_space, std::string_view name,
                              const DeleteOptions& options) = 0;
  // Calls `on_event` for each event in order, one call at a time, on a thread of the client; it
  // must return soon. If the server ends the watch, the last event is kError; its Status has no
  // code if the watch ended normally.
  virtual absl::StatusOr<std::unique_ptr<Watch>> OpenWatch(
      const Resource&, std::string_view name_space, const WatchOptions& options,
      std::function<void(WatchEvent)> on_event) = 0;
};

}  // namespace grapevine::controller
