#pragma once

#include <functional>
#include <memory>
#include <string>

namespace grapevine {

// The key and certificate of one end of a link, and whom it trusts: PEM texts. Immutable once
// shared.
struct TlsIdentity {
  std::string key;
  std::string certificate;
  std::string trusted;  // authorities that the other end's certificate must come from
};

// Called at each handshake, from any thread. Null: the previous identity stays. Thread-safe.
using TlsIdentitySource = std::function<std::shared_ptr<const TlsIdentity>()>;

}  // namespace grapevine
