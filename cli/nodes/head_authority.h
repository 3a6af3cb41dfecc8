#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "nlohmann/json.hpp"

namespace grapevine::nodes {

inline constexpr char kAuthorityNamespace[] = "default";

// The head's certificate authority, and the token that is derived from it.
struct HeadAuthority {
  nlohmann::json secret;    // a Secret in kAuthorityNamespace, ready to be created
  std::string certificate;  // PEM
  std::string token;
};

// Loads the authority from `saved_secret`, or creates one if that is not an object. Keeps
// `saved_token` if it belongs to the authority. InvalidArgument if the Secret is damaged.
absl::StatusOr<HeadAuthority> LoadOrCreateAuthority(const nlohmann::json& saved_secret,
                                                    const std::string& saved_token);

}  // namespace grapevine::nodes
