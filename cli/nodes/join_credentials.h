#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace grapevine::nodes {

// What a node needs to join a head.
struct JoinCredentials {
  std::string address;  // host:port
  // The first half is a hash of the head's certificate authority, with which the node verifies the
  // head. The second half is random, and authenticates the node.
  std::string token;

  bool operator==(const JoinCredentials&) const = default;
};

// `authority`: PEM.
std::string MakeToken(std::string_view authority);
bool IsTokenOf(std::string_view token, std::string_view authority);

// InvalidArgument names the part that has the wrong form, the token as `token_name`. It never
// quotes the token.
absl::Status CheckCredentials(const JoinCredentials& credentials,
                              std::string_view token_name = "--token");

// "ADDRESS --token TOKEN", as `grapevine join` takes it.
std::string ToArguments(const JoinCredentials& credentials);

// Reads the text of ToArguments; nullopt if the file has none.
std::optional<JoinCredentials> ReadCredentials(const std::string& file);

// For --token-file. The file has a token alone, the text of ToArguments, or a HeadState. The
// address is empty unless it is in the file. InvalidArgument names the cause, and never quotes the
// content.
absl::StatusOr<JoinCredentials> ReadTokenFile(const std::string& file);

}  // namespace grapevine::nodes
