#pragma once

#include <functional>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "cli/nodes/machine.pb.h"

namespace grpc {
class Service;
}

namespace grapevine::nodes {

inline constexpr char kTokenMetadata[] = "grapevine-token";

// The head's handlers for the calls of nodes; see machine.proto. All are called on gRPC's threads
// and may block. `host` is the address that the call came from.
struct RunHandlers {
  std::string token;
  std::function<machine::v1::Greeting()> greet;
  std::function<machine::v1::Description()> describe;
  std::function<absl::StatusOr<machine::v1::Welcome>(const machine::v1::Offer&,
                                                     const std::string& host)>
      join;
  std::function<absl::StatusOr<machine::v1::Orders>(const machine::v1::State&)> sync;
  std::function<void(const std::string& host)> on_wrong_token;
};

// For TopologyServerOptions.
std::shared_ptr<::grpc::Service> MakeRunService(RunHandlers handlers);

}  // namespace grapevine::nodes
