#pragma once

#include <memory>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "api/topology.pb.h"
#include "base/mutex.h"
#include "base/tls_link.h"

namespace grapevine::worker {

// What a worker shows to its peers and to the coordinator, and whom it trusts. Keys are never
// written to disk. Thread-safe.
class MemberCredentials {
 public:
  // `token`: a file, read again for each proof, since the kubelet renews it. `trusted`: PEM, used
  // until the coordinator sends another. Until the coordinator sends a certificate, peers are shown
  // a self-signed one that nobody trusts.
  static absl::StatusOr<std::unique_ptr<MemberCredentials>> Make(std::string token,
                                                                 std::string trusted);

  // Makes a proof with a new key. If the file cannot be read, as when its shared folder is
  // unavailable, the proof has the token that was read last.
  absl::StatusOr<topology::v1::Proof> Prove();
  // Takes a certificate for the key of the last proof. FailedPrecondition if it is for another key;
  // then nothing changes.
  absl::Status Take(const topology::v1::Certificate& certificate);

  // The same object until it changes.
  std::shared_ptr<const TlsIdentity> identity() const;

 private:
  MemberCredentials(std::string token, TlsIdentity first);

  const std::string token_;
  mutable Mutex mutex_;
  std::string last_token_ ABSL_GUARDED_BY(mutex_);
  std::string next_key_ ABSL_GUARDED_BY(mutex_);
  std::shared_ptr<const TlsIdentity> identity_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grapevine::worker
