#pragma once

#include <cstdint>
#include <initializer_list>
#include <optional>
#include <string>

namespace grapevine::api {

// `spec.exchange` and `status.exchange` of a TrainingJob. Thread-compatible.

enum class Encoding { kFloat32, kBFloat16, kInt8, kDelta4, kDelta3 };
inline constexpr std::initializer_list<Encoding> kEncodings = {
    Encoding::kFloat32, Encoding::kBFloat16, Encoding::kInt8, Encoding::kDelta4, Encoding::kDelta3};
enum class Transport { kAuto, kGrpc, kNccl };
enum class Encryption { kMutualTls, kNone };

struct ExchangeSpec {
  // Exchanges that an active member owes per own step; 0: none while training. nullopt: 1 for a
  // built-in model, and for a script as many as pay.
  std::optional<int32_t> per_step;
  std::optional<int32_t>
      every_steps;                   // one exchange in so many steps; overrides a script's `every`
  std::optional<Encoding> encoding;  // nullopt: members choose it for each link
  Transport transport = Transport::kAuto;
  // For links between pods. The processes of `grapevine run` share one machine and do not encrypt.
  Encryption encryption = Encryption::kMutualTls;

  bool operator==(const ExchangeSpec&) const = default;
};

// How the members exchange, as they have chosen or were told.
struct ExchangeStatus {
  std::string encoding;            // on the slowest link
  double megabits_per_second = 0;  // of that link, each way; 0 unless it is thin
  int64_t every_steps = 1;         // of a member, in which its whole model is exchanged once

  bool operator==(const ExchangeStatus&) const = default;
};

}  // namespace grapevine::api
