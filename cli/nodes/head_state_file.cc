#include "cli/nodes/head_state_file.h"

#include <filesystem>

#include "base/volume_read.h"
#include "cli/files/private_write.h"
#include "fmt/format.h"

namespace grapevine::nodes {

std::string HeadStateFile::InHome() const {
  return fmt::format("{}/{}.machines.json", home_.path(), folder_.uid());
}

absl::StatusOr<std::optional<std::string>> HeadStateFile::Read() const {
  auto text = folder_.ReadHeadState();
  if (!text.ok() || !*text) return text;
  const std::optional<HeadState> state = ParseHeadState(**text);
  if (!state || !state->token.empty()) return text;
  auto whole = RetryWhileUnavailable([this] { return ReadWholeFile(InHome()); });
  if (absl::IsNotFound(whole.status()) || IsReadDenied(whole.status())) return text;
  if (!whole.ok()) return whole.status();
  return std::optional(*std::move(whole));
}

absl::StatusOr<std::string> HeadStateFile::Write(const HeadState& state) const {
  const std::string text = SerializeHeadState(state);
  absl::Status status = files::WriteSecret(folder_.head_state_file(), text);
  if (status.ok()) return folder_.head_state_file();
  if (!absl::IsPermissionDenied(status)) return status;
  absl::Status in_home = home_.Create().status();
  if (in_home.ok()) in_home = files::WriteSecret(InHome(), text);
  // The nodes are left out too: they have keys, and their pods have the job's variables.
  absl::Status rest = files::WritePrivately(
      folder_.head_state_file(),
      SerializeHeadState({.port = state.port, .slurm_jobs = state.slurm_jobs}));
  if (!rest.ok()) return rest;
  if (in_home.ok()) return InHome();
  return absl::PermissionDeniedError(fmt::format(
      "{}, and {}; the token is not saved, so other nodes cannot reconnect after --resume",
      std::string(status.message()), std::string(in_home.message())));
}

void HeadStateFile::Withdraw() const {
  std::error_code ignored;  // it is private
  std::filesystem::remove(InHome(), ignored);
}

}  // namespace grapevine::nodes
