#pragma once

#include <chrono>
#include <memory>
#include <utility>

#include "base/check.h"
#include "worker/transport/grpc/grpc_transport.h"

namespace grapevine::transport {

// How long a test waits for what members do.
inline constexpr Duration kPatience = 20s;

inline Time Now() { return std::chrono::steady_clock::now(); }

// A member of the one job that there is.
inline Identity Member(MemberId id) { return {.job_uid = "job", .member = id, .layout_hash = 7}; }

// By default it waits longer for a Hello than a test waits for anything.
inline std::unique_ptr<GrpcTransport> MakeMember(MemberId id, GrpcOptions options = {},
                                                 Duration greeting_timeout = 10 * kPatience) {
  options.greeting_timeout = greeting_timeout;
  auto transport = GrpcTransport::Create(options);
  GRAPEVINE_CHECK(transport.ok());
  (*transport)->SetIdentity(Member(id));
  return *std::move(transport);
}

inline Frame Offer(uint64_t counter) {
  return {.header = {.kind = wire::Kind::kOffer, .exchange = {.active = 1, .counter = counter}},
          .payload = {}};
}

}  // namespace grapevine::transport
