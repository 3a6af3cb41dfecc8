#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"

namespace grapevine::nodes {

// What a machine needs to join a run.
struct JoinCredentials {
  std::string address;  // host:port
  // Its first half is a hash of the run's certificate authority, by which the machine knows the
  // run. The second half is random, and the run knows the machine by it.
  std::string token;

  bool operator==(const JoinCredentials&) const = default;
};

// `authority`: PEM.
std::string MakeToken(std::string_view authority);
bool IsTokenOf(std::string_view token, std::string_view authority);

// InvalidArgument names the part that has the wrong form. It never quotes the token.
absl::Status CheckCredentials(const JoinCredentials& credentials);

// "ADDRESS --token TOKEN", as `grapevine join` takes it.
std::string ToArguments(const JoinCredentials& credentials);

// A run leaves its credentials in a file in the user's home, for machines that share it. `key` says
// which run is meant: its working folder, or its step in Slurm.
std::string CredentialsFile(const std::string& home, std::string_view key);
// nullopt if the file has none.
std::optional<JoinCredentials> ReadCredentials(const std::string& file);

// Replaces `file` at once by one that only this user can read. Makes its folders.
absl::Status WritePrivately(const std::string& file, std::string_view text);

}  // namespace grapevine::nodes
