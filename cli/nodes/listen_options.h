#pragma once

#include <string>

#include "absl/status/statusor.h"

namespace grapevine::nodes {

// Parses --listen and --ports. InvalidArgument names the option.

struct ListenAddress {
  std::string host;  // without brackets; 0.0.0.0 if none is given
  int port = 0;      // 0: any free port
};

// `listen` is "HOST:PORT", ":PORT", "PORT" or empty. Its port must not be in the range `ports`.
absl::StatusOr<ListenAddress> ParseListenAddress(const std::string& listen,
                                                 const std::string& ports);

// The value of GRAPEVINE_LISTEN for a node with so many `workers`. The range `ports` must be large
// enough for them, or empty for any ports.
absl::StatusOr<std::string> PeerAddress(const std::string& host, const std::string& ports,
                                        int workers);

}  // namespace grapevine::nodes
