#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "api/versions.h"
#include "worker/transport/transport.h"

namespace grapevine::transport {

inline constexpr api::Versions kPeerVersions{3, 4};
// Metadata of the dialling end's call: the highest version that it speaks. Without it: the one in
// its Hello.
inline constexpr char kHighestVersion[] = "grapevine-highest-version";
inline constexpr size_t kMaxJobUidBytes = 128;
inline constexpr size_t kMaxHelloBytes = 36 + kMaxJobUidBytes;

// The first message of a stream in either direction: its sender and receiver, their job and layout.
struct Hello {
  // The lowest version that the dialling end speaks; in the answer, the one that both use.
  uint32_t version = kPeerVersions.lowest;
  Identity sender;
  MemberId receiver = 0;

  bool operator==(const Hello&) const = default;
};

// Little-endian: magic "GVHI" u32, version u32, sender u64, receiver u64, layout hash u64, length
// of the uid u32, the uid. REQUIRES: the uid is no longer than kMaxJobUidBytes.
std::vector<std::byte> EncodeHello(const Hello& hello);

// InvalidArgument unless `bytes` is one whole Hello and nothing more. A Hello of a later version is
// decoded no further than the version.
absl::StatusOr<Hello> DecodeHello(std::span<const std::byte> bytes);

// The version to use with the sender of a Hello, whose metadata named `highest` (0: none).
// FailedPrecondition if the two ends have no common one.
absl::StatusOr<uint32_t> VersionWith(const Hello& hello, uint32_t highest);

// FailedPrecondition naming the first thing in which the two ends differ: job, receiver, layout.
absl::Status CheckHello(const Hello& hello, const Identity& self);

}  // namespace grapevine::transport
