#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace grapevine::api {

// A condition that is absent unless members fail to average their models. Also a reason of
// Succeeded.
inline constexpr char kModelsApart[] = "ModelsApart";

// The outcome of the final average. Thread-compatible.
struct Meeting {
  enum class Way : uint8_t {
    kNone,  // there was no final average, or only one member
    kTree,
    kExchanges,
  };
  Way way = Way::kNone;
  double seconds = 0;              // from the end of training until exchanges stopped
  std::vector<std::string> apart;  // pods whose models did not agree with their neighbours'
  std::vector<std::string> left;   // pods that left the job before their part in it was done

  bool met() const { return apart.empty(); }
};

}  // namespace grapevine::api
