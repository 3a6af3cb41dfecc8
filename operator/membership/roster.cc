#include "operator/membership/roster.h"

#include <algorithm>
#include <string_view>
#include <unordered_map>
#include <unordered_set>
#include <utility>

#include "fmt/format.h"
#include "fmt/ranges.h"

namespace grapevine::membership {
namespace {

class Deliberation {
 public:
  Deliberation(const Observation& observation, Time now) : observation_(observation), now_(now) {}

  Decision Run() {
    FindPods();
    for (const Registrant& registrant : observation_.registrants) Judge(registrant);
    RemoveStranded();
    if (observation_.has_result || (observation_.finishing && members_ > 0)) {
      for (const Registrant* registrant : waiting_) decision_.stop.push_back(registrant->id);
    } else {
      decision_.leave_finish = observation_.finishing;
      ChooseStart();
      Admit();
      Assign();
    }
    Sort();
    return decision_;
  }

 private:
  void FindPods();
  void Judge(const Registrant& registrant);
  std::string ReasonToLeave(const Registrant& registrant);
  std::string PodsReason(const Registrant& registrant) const;
  void RemoveStranded();
  bool HasCheckpoint() const { return observation_.resumes || !observation_.checkpoint.empty(); }
  bool MayBegin(const Registrant& registrant) const;
  bool AwaitsSurvivor();
  void ChooseStart();
  void ChooseBeginner();
  bool MayBeAdmitted(const Registrant& registrant) const;
  void Admit();
  void Assign();
  void Sort();
  void CheckAt(Time time) {
    if (!decision_.next_check || time < *decision_.next_check) decision_.next_check = time;
  }

  const Observation& observation_;
  const Time now_;
  Decision decision_;
  std::unordered_map<std::string, PodState> pods_;
  std::unordered_map<std::string, MemberId> newest_of_pod_;
  size_t members_ = 0;                      // that stay
  std::vector<MemberId> only_dialling_;     // of these
  std::vector<const Registrant*> waiting_;  // that are still there
  Start start_ = Start::kNone;              // how an empty roster would start now
  // The one that may begin from the seed; 0: all may.
  MemberId beginner_ = 0;
};

void Deliberation::FindPods() {
  for (const Pod& pod : observation_.pods) pods_[pod.name] = pod.state;
  for (const Registrant& registrant : observation_.registrants) {
    MemberId& newest = newest_of_pod_[registrant.pod];
    newest = std::max(newest, registrant.id);
  }
}

std::string Deliberation::PodsReason(const Registrant& registrant) const {
  auto pod = pods_.find(registrant.pod);
  if (pod == pods_.end()) {
    // The pod of a waiting registrant is not gone: the cache may not have seen it yet.
    return registrant.member ? fmt::format("its pod {} is gone", registrant.pod) : "";
  }
  switch (pod->second) {
    case PodState::kRunning:
      return "";
    case PodState::kTerminating:
      return fmt::format("its pod {} is being deleted", registrant.pod);
    case PodState::kDisrupted:
      return fmt::format("its pod {} is being evicted", registrant.pod);
    case PodState::kFinished:
      return fmt::format("its pod {} has finished", registrant.pod);
    case PodState::kReplaced:
      return fmt::format("its pod {} is replaced", registrant.pod);
  }
  return "";
}

std::string Deliberation::ReasonToLeave(const Registrant& registrant) {
  if (registrant.leaving) {
    return registrant.leaving->empty() ? "it asked to leave" : *registrant.leaving;
  }
  if (std::string reason = PodsReason(registrant); !reason.empty()) return reason;
  if (const MemberId newest = newest_of_pod_[registrant.pod]; newest != registrant.id) {
    return fmt::format("its pod {} registered again as member {}", registrant.pod, newest);
  }
  if (registrant.broken_since && now_ - *registrant.broken_since >= kBrokenStream) {
    return fmt::format("its connection has been down for {:.1f} s",
                       ToSeconds(now_ - *registrant.broken_since));
  }
  if (now_ - registrant.last_report >= kSilence) {
    return fmt::format("no report for {:.1f} s", ToSeconds(now_ - registrant.last_report));
  }
  if (registrant.broken_since) CheckAt(*registrant.broken_since + kBrokenStream);
  CheckAt(registrant.last_report + kSilence);
  return "";
}

void Deliberation::Judge(const Registrant& registrant) {
  if (std::string reason = ReasonToLeave(registrant); !reason.empty()) {
    auto& list = registrant.member ? decision_.remove : decision_.forget;
    list.push_back({registrant.id, std::move(reason)});
  } else if (registrant.member) {
    ++members_;
    if (registrant.dials_only) only_dialling_.push_back(registrant.id);
  } else {
    waiting_.push_back(&registrant);
  }
}

// Also when the job has its result: a graph of only active members would fall into parts.
void Deliberation::RemoveStranded() {
  if (members_ > only_dialling_.size()) return;
  for (const MemberId id : only_dialling_) {
    decision_.remove.push_back({id, "no worker is left that it can connect to"});
  }
  members_ = 0;
}

// What the registrant holds; kNothing if it was assigned something else since, and is overwriting
// it.
Holds HeldNow(const Registrant& registrant) {
  bool as_told = false;
  switch (registrant.assigned) {
    case Role::kUnassigned:
      as_told = true;
      break;
    case Role::kSeed:
      as_told = registrant.holds == Holds::kSeed;
      break;
    case Role::kCheckpoint:
      as_told = registrant.holds == Holds::kCheckpoint &&
                registrant.held_checkpoint == registrant.assigned_checkpoint;
      break;
    case Role::kKeep:
      as_told = registrant.holds == Holds::kState || registrant.holds == Holds::kCopy;
      break;
    case Role::kCopy:
      as_told = registrant.holds == Holds::kCopy;
      break;
  }
  return as_told ? registrant.holds : Holds::kNothing;
}

bool HoldsState(const Registrant& registrant) {
  const Holds holds = HeldNow(registrant);
  return !registrant.dials_only && (holds == Holds::kState || holds == Holds::kCopy);
}

// Whether it may start from the seed or a checkpoint.
bool Deliberation::MayBegin(const Registrant& registrant) const {
  const bool reads = HasCheckpoint() || observation_.seed_is_file;
  return !registrant.dials_only && !(reads && registrant.lacks_checkpoints);
}

// True if a pod that is cut off or suspended may still return with the job's state, or one that
// leaves is saving it. REQUIRES: no
// registrant holds it.
bool Deliberation::AwaitsSurvivor() {
  if (observation_.awaits_checkpoint) return true;
  if (!observation_.unsaved_at || now_ >= *observation_.unsaved_at + kReturn) return false;
  std::unordered_set<std::string_view> here;
  for (const Registrant* registrant : waiting_) here.insert(registrant->pod);
  const bool awaits = std::ranges::any_of(observation_.pods, [&](const Pod& pod) {
    return pod.state == PodState::kRunning && !pod.pending && !here.contains(pod.name);
  });
  if (awaits) CheckAt(*observation_.unsaved_at + kReturn);
  return awaits;
}

void Deliberation::ChooseStart() {
  if (members_ > 0) return;
  const bool survivor = std::ranges::any_of(waiting_, [this](const Registrant* registrant) {
    return HoldsState(*registrant) && pods_.contains(registrant->pod);
  });
  start_ = survivor           ? Start::kSurvivor
           : AwaitsSurvivor() ? Start::kNone
           : HasCheckpoint()  ? Start::kCheckpoint
                              : Start::kSeed;
  if (start_ == Start::kSeed && observation_.own_weights) ChooseBeginner();
}

// Keeps the one that was told to start already; otherwise picks the one that came first.
void Deliberation::ChooseBeginner() {
  const Registrant* chosen = nullptr;
  for (const Registrant* registrant : waiting_) {
    if (!pods_.contains(registrant->pod) || !MayBegin(*registrant)) continue;
    const auto rank = [](const Registrant* who) {
      return std::pair(who->assigned != Role::kSeed, who->id);
    };
    if (chosen == nullptr || rank(registrant) < rank(chosen)) chosen = registrant;
  }
  if (chosen == nullptr) {
    start_ = Start::kNone;
  } else {
    beginner_ = chosen->id;
  }
}

bool Deliberation::MayBeAdmitted(const Registrant& registrant) const {
  if (!registrant.ready_since || registrant.broken_since || !pods_.contains(registrant.pod)) {
    return false;
  }
  switch (start_) {
    case Start::kNone:
      return HeldNow(registrant) == Holds::kCopy && (members_ > 0 || !registrant.dials_only);
    case Start::kSurvivor:
      return HoldsState(registrant);
    case Start::kCheckpoint:
      return HeldNow(registrant) == Holds::kCheckpoint && !observation_.checkpoint.empty() &&
             registrant.held_checkpoint == observation_.checkpoint;
    case Start::kSeed:
      return HeldNow(registrant) == Holds::kSeed && (beginner_ == 0 || registrant.id == beginner_);
  }
  return false;
}

void Deliberation::Admit() {
  std::vector<MemberId> ready;
  Time first = Time::max();
  for (const Registrant* registrant : waiting_) {
    if (!MayBeAdmitted(*registrant)) continue;
    ready.push_back(registrant->id);
    first = std::min(first, *registrant->ready_since);
  }
  if (ready.empty()) return;
  if (decision_.remove.empty() && now_ < first + kJoinBatch) {
    CheckAt(first + kJoinBatch);
    return;
  }
  std::ranges::sort(ready);
  decision_.admit = std::move(ready);
  decision_.start = start_;
  if (start_ == Start::kCheckpoint) decision_.checkpoint = observation_.checkpoint;
}

void Deliberation::Assign() {
  const bool copy = members_ > 0 || !decision_.admit.empty();
  if (!copy && start_ == Start::kNone) return;
  for (const Registrant* registrant : waiting_) {
    if (std::ranges::binary_search(decision_.admit, registrant->id)) continue;
    Assignment assignment{.id = registrant->id};
    if (copy) {
      assignment.role = Role::kCopy;
      assignment.reason = "a ready worker can transfer its state";
    } else if (start_ == Start::kSurvivor) {
      const bool keeps = HoldsState(*registrant);
      assignment.role = keeps ? Role::kKeep : Role::kCopy;
      assignment.reason = keeps ? "no worker is ready and it holds the job's state"
                                : "another worker holds the job's state";
    } else if (!MayBegin(*registrant)) {
      continue;
    } else if (start_ == Start::kCheckpoint) {
      assignment.role = Role::kCheckpoint;
      assignment.checkpoint = observation_.checkpoint;
      assignment.reason = "no worker is ready and none holds the job's state";
    } else if (beginner_ != 0 && registrant->id != beginner_) {
      continue;
    } else {
      assignment.role = Role::kSeed;
      assignment.reason = "no worker is ready and there is no checkpoint";
    }
    const bool is_new = assignment.role != registrant->assigned ||
                        (assignment.role == Role::kCheckpoint &&
                         assignment.checkpoint != registrant->assigned_checkpoint);
    if (is_new) decision_.assign.push_back(std::move(assignment));
  }
}

void Deliberation::Sort() {
  std::ranges::sort(decision_.stop);
  std::ranges::sort(decision_.remove, {}, &Removal::id);
  std::ranges::sort(decision_.forget, {}, &Removal::id);
  std::ranges::sort(decision_.assign, {}, &Assignment::id);
}

}  // namespace

std::string_view RoleName(Role role) {
  switch (role) {
    case Role::kUnassigned:
      return "unassigned";
    case Role::kSeed:
      return "seed";
    case Role::kCheckpoint:
      return "checkpoint";
    case Role::kKeep:
      return "keep";
    case Role::kCopy:
      return "copy";
  }
  return "";
}

Decision Decide(const Observation& observation, Time now) {
  return Deliberation(observation, now).Run();
}

std::string Describe(const Decision& decision, Time now) {
  std::string text;
  for (const Removal& removal : decision.remove) {
    text += fmt::format("remove {}: {}\n", removal.id, removal.reason);
  }
  for (const Removal& removal : decision.forget) {
    text += fmt::format("forget {}: {}\n", removal.id, removal.reason);
  }
  if (decision.leave_finish) text += "leave finish: all members are lost\n";
  switch (decision.start) {
    case Start::kNone:
      break;
    case Start::kSeed:
      text += "start from the seed\n";
      break;
    case Start::kCheckpoint:
      text += fmt::format("start from checkpoint {}\n", decision.checkpoint);
      break;
    case Start::kSurvivor:
      text += "start from what a survivor holds\n";
      break;
  }
  if (!decision.admit.empty()) {
    text += fmt::format("admit {}\n", fmt::join(decision.admit, " "));
  }
  for (const Assignment& assignment : decision.assign) {
    text += fmt::format("assign {} {}{}{}: {}\n", assignment.id, RoleName(assignment.role),
                        assignment.checkpoint.empty() ? "" : " ", assignment.checkpoint,
                        assignment.reason);
  }
  if (!decision.stop.empty()) text += fmt::format("stop {}\n", fmt::join(decision.stop, " "));
  if (text.empty()) text = "nothing to do\n";
  if (decision.next_check) {
    text += fmt::format("check again in {:.3f} s\n", ToSeconds(*decision.next_check - now));
  }
  return text;
}

}  // namespace grapevine::membership
