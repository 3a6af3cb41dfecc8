#include "operator/training_job/policy/stalls.h"

#include <algorithm>

#include "operator/training_job/policy/checkpoint_policy.h"
#include "operator/training_job/policy/completion.h"

namespace grapevine::training_job {
namespace {

using coordinator::RegistrantView;

// The stalled member that a job waits for although the user has stopped it; null if there is none.
const RegistrantView* HoldsUpStop(const Observed& observed) {
  const coordinator::Snapshot& coordinator = observed.coordinator;
  if (!StopRequested(observed)) return nullptr;
  const auto result = FinalResult(observed);
  for (const RegistrantView& view : coordinator.registrants) {
    if (!view.stalled) continue;
    const bool keeps_role = !observed.job.spec.scripted ||
                            (view.rules.id == coordinator.chief && !coordinator.chief_resigns);
    if (result ? result->pod == view.rules.pod
               : keeps_role && IsAsked(coordinator.ending.finalize, view.rules.id)) {
      return &view;
    }
  }
  return nullptr;
}

// The member to write the checkpoint in place of the finalizer; 0 if none can, or none is needed.
MemberId WriterBeforeStop(const Observed& observed) {
  const coordinator::Snapshot& coordinator = observed.coordinator;
  if (!coordinator.ending.finalize || observed.job.spec.checkpoint.path.empty() ||
      coordinator.saving.tried_at > coordinator.ending.finalize->since) {
    return 0;
  }
  const std::vector<MemberId> writers =
      Healthiest(coordinator, CheckpointWriters(coordinator, ConnectedMembers(coordinator)));
  return writers.empty() || IsStalled(coordinator, writers.front()) ? 0 : writers.front();
}

}  // namespace

bool IsStalled(const coordinator::Snapshot& coordinator, MemberId member) {
  return std::ranges::any_of(coordinator.registrants, [member](const RegistrantView& view) {
    return view.rules.id == member && view.stalled;
  });
}

std::vector<MemberId> Healthiest(const coordinator::Snapshot& coordinator,
                                 std::vector<MemberId> members) {
  for (const auto unhealthy : {&RegistrantView::stalled, &RegistrantView::suspect}) {
    std::vector<MemberId> others = members;
    for (const RegistrantView& view : coordinator.registrants) {
      if (view.*unhealthy) std::erase(others, view.rules.id);
    }
    if (!others.empty()) members = std::move(others);
  }
  return members;
}

void SaveBeforeStop(const Observed& observed, coordinator::Directives& directives) {
  if (HoldsUpStop(observed) == nullptr) return;
  if (const MemberId writer = WriterBeforeStop(observed)) {
    directives.write_checkpoint = {.member = writer, .path = CheckpointPath(observed)};
  }
}

std::optional<std::string> StopsWithout(const Observed& observed) {
  const RegistrantView* stalled = HoldsUpStop(observed);
  if (stalled == nullptr || WriterBeforeStop(observed) != 0) return std::nullopt;
  const std::optional<coordinator::Pending>& saving = observed.coordinator.saving.request;
  if (saving && observed.now - saving->since < kCheckpointLimit) return std::nullopt;
  return stalled->rules.pod;
}

}  // namespace grapevine::training_job
