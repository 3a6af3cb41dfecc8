#pragma once

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "api/identity.h"
#include "tests/worker/transport/test_authority.h"
#include "worker/transport/connection.h"

namespace grapevine::transport {

// Both ends of one, open: encrypted where there is an authority.
inline std::pair<std::unique_ptr<Connection>, std::unique_ptr<Connection>> Connected(
    ByteCounters& traffic, const TestAuthority* authority = nullptr) {
  const auto options = [&](uint64_t self, uint64_t peer) {
    return Connection::Options{.host = "127.0.0.1",
                               .identity = authority == nullptr ? nullptr : authority->Member(self),
                               .peer_uri = api::MemberUri("ns", "job", peer),
                               .traffic = &traffic};
  };
  std::string invitation;
  auto inviter = Connection::Invite(options(1, 2), invitation);
  auto joiner = Connection::Join(options(2, 1), invitation);
  // Neither opens without the other.
  for (bool opening = true; opening;) {
    const Connection::State states[] = {inviter->Advance(), joiner->Advance()};
    opening = std::ranges::count(states, Connection::State::kOpening) > 0;
  }
  return {std::move(inviter), std::move(joiner)};
}

}  // namespace grapevine::transport
