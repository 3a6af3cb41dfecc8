#include "operator/training_job/saving.h"

#include <algorithm>

#include "api/checkpoint_file.h"
#include "base/text.h"
#include "fmt/format.h"
#include "operator/training_job/completion.h"

namespace grapevine::training_job {
namespace {

constexpr size_t kMostSaid = 300;  // bytes of a worker's message

// False if the last one asked for was not written, for example because the member left.
bool LastIsWritten(const topology::Snapshot& hub) {
  return hub.saving.written_at && hub.saving.written_at >= hub.saving.tried_at;
}

int32_t TriesInVain(const topology::Snapshot& hub) {
  return hub.saving.unwritten ? hub.saving.unwritten->tries : 0;
}

Duration PauseBetween(const Observed& observed) {
  const topology::Snapshot& hub = observed.hub;
  const Duration regular = observed.job.spec.checkpoint.every_seconds * 1s;
  if (!hub.saving.unwritten && !hub.saving.request) return regular;
  const int doublings = std::clamp(TriesInVain(hub) - 1, 0, 20);
  return std::min<Duration>(regular, kFirstRetry * (1 << doublings));
}

// The time limit for a member that writes a checkpoint.
Duration WriteLimit(const Observed& observed) {
  return observed.pausing() ? kSuspendLimit : kCheckpointLimit;
}

// nullopt while a member writes one and is not late.
std::optional<MemberId> CheckpointWriterNow(const Observed& observed,
                                            const std::vector<MemberId>& members) {
  const std::optional<topology::Pending>& pending = observed.hub.saving.request;
  if (!pending) return CheckpointWriter(observed.hub, members);
  return WhoInstead(*pending, WriteLimit(observed), members, observed.now);
}

std::string PodOf(const topology::Snapshot& hub, MemberId id) {
  const auto found = std::ranges::find(hub.registrants, id,
                                       [](const auto& registrant) { return registrant.rules.id; });
  return found == hub.registrants.end() ? fmt::format("member {}", id) : found->rules.pod;
}

SavingTrouble Describe(const std::string& pod, const std::string& folder, const absl::Status& why) {
  const auto trouble = [&](const char* reason, const char* remedy) {
    return SavingTrouble{reason,
                         fmt::format("pod {} could not write a checkpoint to {}: {}{}", pod, folder,
                                     Beginning(std::string(why.message()), kMostSaid), remedy)};
  };
  switch (why.code()) {
    case absl::StatusCode::kResourceExhausted:
      return trouble("VolumeFull",
                     "; enlarge the volume or lower checkpoint.keep: there must be room for one "
                     "more, because an old one is only deleted once the new one is complete");
    case absl::StatusCode::kPermissionDenied:
      return trouble("VolumeNotWritable",
                     "; mount a volume there that the workers' user may write to: see readOnly "
                     "and securityContext.fsGroup in the template");
    case absl::StatusCode::kNotFound:
      return trouble("VolumeGone", "");
    case absl::StatusCode::kDeadlineExceeded:
      return trouble("NoAnswer", "; the volume may hang");
    default:
      return trouble("WriteFailed", "");
  }
}

}  // namespace

std::string CheckpointPath(const Observed& observed) {
  const std::string& path = observed.job.spec.checkpoint.path;
  if (path.empty()) return "";
  return api::CheckpointFile(path, observed.job.metadata.uid, observed.hub.samples);
}

std::string FinalCheckpointPath(const Observed& observed) {
  // A late one is about to count as a failed try.
  const int32_t late = observed.hub.saving.request ? 1 : 0;
  return TriesInVain(observed.hub) + late < kMostTries ? CheckpointPath(observed) : "";
}

std::vector<MemberId> Savers(const topology::Snapshot& hub, std::vector<MemberId> members) {
  for (const topology::RegistrantView& view : hub.registrants) {
    if (view.rules.lacks_checkpoints) std::erase(members, view.rules.id);
  }
  return members;
}

MemberId CheckpointWriter(const topology::Snapshot& hub, const std::vector<MemberId>& members) {
  if (!hub.saving.unwritten) {
    // The last writer, because its disk is known to work.
    return std::ranges::binary_search(members, hub.saving.written_by) ? hub.saving.written_by
                                                                      : members.front();
  }
  const auto next = std::ranges::upper_bound(members, hub.saving.unwritten->member);
  return next == members.end() ? members.front() : *next;
}

std::optional<Duration> SaveWhileTraining(const Observed& observed,
                                          const std::vector<MemberId>& members,
                                          topology::Directives& directives) {
  const topology::Snapshot& hub = observed.hub;
  if (observed.job.spec.checkpoint.path.empty() || !hub.training_since) return std::nullopt;
  const std::vector<MemberId> savers = Savers(hub, members);
  if (savers.empty()) return std::nullopt;
  const std::optional<MemberId> writer = CheckpointWriterNow(observed, savers);
  if (!writer) return std::nullopt;
  Time last = *hub.training_since;
  if (hub.saving.tried_at) last = std::max(last, *hub.saving.tried_at);
  const Duration left = last + PauseBetween(observed) - observed.now;
  if (left > 0s) return left;
  directives.write_checkpoint = {.member = *writer, .path = CheckpointPath(observed)};
  return std::nullopt;
}

bool ReadyToSuspend(const Observed& observed, topology::Directives& directives) {
  const topology::Snapshot& hub = observed.hub;
  const bool nobody = std::ranges::none_of(
      hub.registrants, [](const auto& registrant) { return registrant.rules.member; });
  if (nobody || observed.job.spec.checkpoint.path.empty()) return true;
  const std::vector<MemberId> members = ConnectedMembers(hub);
  if (members.empty()) return false;  // they come back, or leave the roster soon
  // Batches done after the checkpoint would be lost with the pods, and trained on again.
  directives.recall_leases = true;
  if (!hub.leases_recalled_since) return false;
  const Time recalled = *hub.leases_recalled_since;
  if (hub.leases_out && observed.now - recalled < kRecallLimit) return false;
  if (hub.saving.request) {
    const bool hangs = observed.now - hub.saving.request->since >= kSuspendLimit;
    const bool last = TriesInVain(hub) + 1 >= std::min<int64_t>(kMostTries, std::ssize(members));
    if (hangs && last) return true;
  } else if (hub.saving.unwritten) {
    if (hub.saving.unwritten->tries >= kMostTries) return true;
  } else if (hub.saving.tried_at >= recalled && LastIsWritten(hub)) {
    return true;
  }
  if (const auto writer = CheckpointWriterNow(observed, members)) {
    directives.write_checkpoint = {.member = *writer, .path = CheckpointPath(observed)};
  }
  return false;
}

std::optional<SavingTrouble> JudgeSaving(const Observed& observed) {
  const topology::Snapshot& hub = observed.hub;
  const api::TrainingJob& job = observed.job;
  if (job.spec.checkpoint.path.empty()) return SavingTrouble{};
  const std::string folder = fmt::format("{}/{}", job.spec.checkpoint.path, job.metadata.uid);
  const std::vector<MemberId> members = ConnectedMembers(hub);
  if (!members.empty() && Savers(hub, members).empty()) {
    return SavingTrouble{"VolumeGone",
                         fmt::format("nothing is saved: no member's machine sees {}", folder)};
  }
  if (hub.saving.request && observed.now - hub.saving.request->since >= WriteLimit(observed)) {
    return Describe(PodOf(hub, hub.saving.request->member), folder,
                    absl::DeadlineExceededError("no answer"));
  }
  if (hub.saving.unwritten)
    return Describe(hub.saving.unwritten->pod, folder, hub.saving.unwritten->why);
  return LastIsWritten(hub) ? std::optional(SavingTrouble{}) : std::nullopt;
}

}  // namespace grapevine::training_job
