#pragma once

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "base/clock.h"
#include "cli/nodes/machine.pb.h"

namespace grapevine::nodes {

// A node's calls to the head; see machine.proto. Each waits for its answer, at most for `timeout`.
// Thread-safe.
class RunClient {
 public:
  // Anybody may have sent the answer.
  static absl::StatusOr<machine::v1::Greeting> Greet(const std::string& address, Duration timeout);

  // Sends `token` only to a server whose certificate is from `authority` (PEM).
  RunClient(const std::string& address, const std::string& authority, std::string token);
  ~RunClient();

  absl::StatusOr<machine::v1::Description> Describe(Duration timeout) const;
  absl::StatusOr<machine::v1::Welcome> Join(const machine::v1::Offer& offer,
                                            Duration timeout) const;
  absl::StatusOr<machine::v1::Orders> Sync(const machine::v1::State& state, Duration timeout) const;

 private:
  struct Channel;
  const std::unique_ptr<Channel> channel_;
};

}  // namespace grapevine::nodes
