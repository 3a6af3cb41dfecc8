#include "operator/coordinator/job_saving.h"

#include <algorithm>

#include "api/checkpoint_file.h"
#include "base/log.h"
#include "base/text.h"
#include "fmt/format.h"

namespace grapevine::coordinator {
namespace {

// More than can be reported between a decision to start from one of them and its Apply.
constexpr size_t kCheckpointsKnown = 8;
// A write may end in a cache, and the flush that follows shows no progress. It gets this speed.
constexpr double kSlowestFlush = 20e6;  // bytes per second
constexpr Duration kLongestWaitForScript = 600s;
constexpr size_t kLongestPath = 300;  // bytes of a path in the log

// The worker's error; kUnknown if it gives no code.
absl::Status ErrorOf(const topology::v1::CheckpointWritten& written) {
  const auto code = static_cast<absl::StatusCode>(written.code());
  const bool known = code > absl::StatusCode::kOk && code <= absl::StatusCode::kUnauthenticated;
  return {known ? code : absl::StatusCode::kUnknown, written.error()};
}

}  // namespace

void Saving::Ask(const Directives::ToMember& asked, bool is_final, Time now) {
  GiveUp();
  topology::v1::WriteCheckpoint& request = *message_.mutable_write_checkpoint();
  request.Clear();
  *request.mutable_progress() = progress_();
  // Workers may have reported more samples since the reconciler has named the file.
  const bool is_numbered = !config_.checkpoint_folder.empty();
  request.set_path(is_numbered ? config_.checkpoint_folder +
                                     api::CheckpointName(request.progress().samples())
                               : asked.path);
  request.set_separate_frozen(!is_final && !config_.self_contained);
  SendRequest(asked.member, now);
}

void Saving::AskForCopy(MemberId member, const Registrant& source,
                        const topology::v1::OfferedState& state, Time now) {
  topology::v1::WriteCheckpoint& request = *message_.mutable_write_checkpoint();
  request.mutable_source()->set_member(source.id);
  request.mutable_source()->set_address(source.address);
  *request.mutable_state() = state;
  SendRequest(member, now);
}

void Saving::SendRequest(MemberId member, Time now) {
  message_.mutable_write_checkpoint()->set_id(registrants_.next_request++);
  state_.tried_at = now;
  bytes_written_ = 0;
  state_.request = {.member = member, .since = now};
  SendPending(member);
}

void Saving::OnProgress(MemberId member, int64_t bytes, Time now) {
  if (!IsAsked(state_.request, member) || bytes <= 0 || bytes == bytes_written_) return;
  bytes_written_ = bytes;
  const Time flushed = state_.tried_at.value_or(now) +
                       FromSeconds(std::min(static_cast<double>(bytes) / kSlowestFlush, 1e6));
  state_.request->since = std::max({state_.request->since, now, flushed});
}

void Saving::AwaitScript(MemberId member, Time now) {
  if (!IsAsked(state_.request, member)) return;
  const Time latest = state_.tried_at.value_or(now) + kLongestWaitForScript;
  state_.request->since = std::max(state_.request->since, std::min(now, latest));
}

std::optional<std::string> Saving::OnWritten(MemberId member,
                                             const topology::v1::CheckpointWritten& written,
                                             Time now) {
  const topology::v1::WriteCheckpoint& asked = message_.write_checkpoint();
  if (!IsAsked(state_.request, member) || asked.id() != written.id()) return std::nullopt;
  Drop();
  if (!written.error().empty()) {
    NoteUnwritten(member, ErrorOf(written));
    return "";
  }
  state_.unwritten.reset();
  state_.written_at = now;
  state_.written_by = member;
  topology::v1::Checkpoint checkpoint;
  checkpoint.set_path(asked.path());
  *checkpoint.mutable_progress() = asked.progress();
  unreadable_.erase(asked.path());
  skipped_.clear();
  Add(checkpoint);
  return asked.path();
}

void Saving::NoteUnwritten(MemberId member, absl::Status why) {
  const Registrant* registrant = registrants_.Find(member);
  const std::string pod = registrant == nullptr ? "" : registrant->rules.pod;
  LogError("member {} of pod {} could not write a checkpoint: {}", member, pod, why.ToString());
  int32_t tries = state_.unwritten ? state_.unwritten->tries : 0;
  // A copy also fails if its source is lost. The next chief must then still have a try.
  if (!message_.write_checkpoint().has_source()) ++tries;
  state_.unwritten = {.member = member, .pod = pod, .why = std::move(why), .tries = tries};
}

void Saving::GiveUp() {
  if (!state_.request) return;
  const MemberId member = std::exchange(state_.request, std::nullopt)->member;
  NoteUnwritten(member, absl::DeadlineExceededError("no answer"));
}

bool Saving::OnUnreadable(Registrant& registrant, const topology::v1::Unreadable& unreadable) {
  const membership::Registrant& rules = registrant.rules;
  if (registrant.standing != Standing::kWaiting ||
      rules.assigned != membership::Role::kCheckpoint ||
      rules.assigned_checkpoint != unreadable.checkpoint_path()) {
    return false;  // it has been assigned something else since
  }
  LogWarn("pod {} cannot load a checkpoint: {}", rules.pod, unreadable.reason());
  registrant.unreadable = unreadable.reason();
  topology::v1::Checkpoint instead = unreadable.instead();
  instead.clear_skipped();  // another worker may still load that file
  Note(instead);
  return true;
}

void Saving::Note(const topology::v1::Checkpoint& checkpoint) {
  const std::string& path = checkpoint.path();
  if (path.empty()) return;
  const std::string& folder = config_.checkpoint_folder;
  if (!folder.empty() && path.substr(0, path.rfind('/') + 1) == folder) return Add(checkpoint);
  LogWarn("a worker's checkpoint is ignored: it must be in {:?}, got {:?}", folder,
          Beginning(path, kLongestPath));
}

void Saving::Add(const topology::v1::Checkpoint& checkpoint) {
  const auto is_it = [&](const auto& known) { return known.path() == checkpoint.path(); };
  if (std::ranges::any_of(checkpoints_, is_it) || unreadable_.contains(checkpoint.path())) return;
  if (skipped_.empty()) skipped_ = checkpoint.skipped();
  const auto samples = [](const topology::v1::Checkpoint& known) {
    return known.progress().samples();
  };
  checkpoints_.insert(
      std::ranges::lower_bound(checkpoints_, samples(checkpoint), std::less<>(), samples),
      checkpoint);
  if (checkpoints_.size() > kCheckpointsKnown) checkpoints_.erase(checkpoints_.begin());
}

void Saving::GiveUpUnreadable(std::optional<Snapshot::Unfit>& unfit) {
  // An empty path is assigned if the job has a checkpoint that nobody has reported.
  const std::string path = checkpoints_.empty() ? "" : checkpoints_.back().path();
  const Registrant* failed = nullptr;
  for (const auto& [id, registrant] : registrants_.by_id) {
    if (registrant.standing != Standing::kWaiting ||
        registrant.rules.assigned != membership::Role::kCheckpoint ||
        registrant.rules.assigned_checkpoint != path) {
      continue;
    }
    if (!registrant.unreadable) return;  // it is loading the checkpoint or has loaded it
    failed = &registrant;
  }
  if (failed == nullptr) return;
  if (!path.empty()) {
    checkpoints_.pop_back();
    unreadable_.insert(path);
    skipped_ = *failed->unreadable;
  }
  if (!checkpoints_.empty() || unfit) return;
  unfit = {failed->rules.pod, "InvalidCheckpoint",
           fmt::format("no checkpoint can be loaded; last error: {}", *failed->unreadable)};
}

}  // namespace grapevine::coordinator
