// The half of Job that carries out what the reconciler decided.

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include "base/log.h"
#include "operator/coordinator/job.h"
#include "operator/coordinator/plan.h"
#include "operator/graph/star.h"

namespace grapevine::coordinator {
namespace {

constexpr size_t kMostDonors = 8;

topology::v1::Side SideOf(api::Side side) {
  return side == api::Side::kActive ? topology::v1::SIDE_ACTIVE : topology::v1::SIDE_PASSIVE;
}

HubMessage StopMessage(const std::string& reason) {
  HubMessage message;
  message.mutable_stop()->set_reason(reason);
  return message;
}

}  // namespace

uint64_t Job::Apply(const Directives& directives, const Clock& clock) {
  const Time now = clock.Now();
  Begin(directives, now);
  if (directives.publish) Publish(*directives.publish, clock);
  for (const membership::Removal& removal : directives.forget) {
    Registrant* registrant = registrants_.Find(removal.id);
    if (registrant == nullptr || registrant->standing == Standing::kMember) continue;
    LogInfo("waiting worker {} is removed: {}", removal.id, removal.reason);
    if (registrant->sink) registrant->sink->Close();
    Erase(removal.id, now);
  }
  for (const membership::Assignment& assignment : directives.assign) Assign(assignment);
  for (MemberId id : directives.stop_members) {
    if (Registrant* registrant = registrants_.Find(id)) {
      ending_.ReleaseScript(registrant->rules.pod);
      Send(*registrant, StopMessage("the job needs no new workers"));
    }
  }
  if (directives.grant_leases) SetGranting(*directives.grant_leases, now);
  if (directives.recall_leases) RecallLeases(now);
  if (directives.finish) SendFinish(now);
  if (directives.idle) ending_.SendIdle();
  if (directives.settled) ending_.SetSettled(*directives.settled, now);
  if (directives.finalize) AskToFinalize(*directives.finalize, now);
  if (directives.evaluate) AskToEvaluate(*directives.evaluate, now);
  if (directives.write_checkpoint) AskToSave(*directives.write_checkpoint, now);
  if (directives.stop) StopEveryone(*directives.stop);
  return epoch_;
}

void Job::Begin(const Directives& directives, Time now) {
  if (directives.leave_finish) ending_.Cancel();
  if (directives.start == membership::Start::kNone) return;
  LogInfo("no worker is ready, so the job starts from {}",
          directives.start == membership::Start::kSeed         ? "the seed"
          : directives.start == membership::Start::kCheckpoint ? directives.start_checkpoint
                                                               : "the state of a surviving worker");
  const bool first = !training_since_;
  if (first) training_since_ = now;
  if (!dispatcher_ || directives.start == membership::Start::kSurvivor) return;
  samples_rate_.Clear();
  used_up_recorded_ = false;
  recorded_.reset();
  SetBack(directives);
  if (first) samples_before_ = dispatcher_->ledger().samples_done();
  evaluation_.data_epochs = dispatcher_->ledger().data_epochs_done();
}

void Job::SetBack(const Directives& directives) {
  if (directives.start == membership::Start::kCheckpoint) {
    // Found by path: a newer checkpoint may have been reported since the decision.
    const auto loaded = std::ranges::find(saving_.checkpoints(), directives.start_checkpoint,
                                          &topology::v1::Checkpoint::path);
    const absl::Status status = loaded == saving_.checkpoints().end()
                                    ? absl::NotFoundError("no worker has reported it recently")
                                    : dispatcher_->Restore(loaded->progress());
    if (status.ok()) return;
    LogError("progress of {} cannot be used and starts at zero: {}", directives.start_checkpoint,
             status.ToString());
  }
  // The roster has this member's weights, which its script may have loaded from a file of its own.
  const bool publishes = directives.publish && !directives.publish->graph.members().empty();
  const Registrant* const first =
      publishes ? registrants_.Find(directives.publish->graph.members().front().id) : nullptr;
  dispatcher_->Reset(first != nullptr ? first->batches_before : 0);
}

RosterChange Job::Depart(const membership::Removal& removal, bool lost, Time now) {
  RosterChange change{.member = removal.id, .lost = lost, .reason = removal.reason};
  Registrant* member = registrants_.Find(removal.id);
  if (member == nullptr || member->standing != Standing::kMember) return change;
  LogInfo("member {} left: {}", removal.id, removal.reason);
  change.pod = member->rules.pod;
  pods_that_left_.insert(change.pod);
  member->standing = Standing::kDeparted;
  --members_;
  update_monitor_.Leave(removal.id);
  aggregator_.Leave(removal.id, lost);
  health_.Leave(removal.id);
  if (JustTakenOver(now)) left_early_.insert(removal.id);
  if (dispatcher_) dispatcher_->RemoveMember(removal.id);
  ending_.OnDeparted(*member);
  GiveUpOn(removal.id, now);
  SendView(*member);  // without neighbours, so that it offers no more exchanges to them
  if (member->sink && now - member->rules.last_report >= membership::kSilence) {
    member->sink->Close();
    member->sink.reset();
  }
  return change;
}

std::optional<RosterChange> Job::Admit(MemberId id) {
  Registrant* registrant = registrants_.Find(id);
  if (registrant == nullptr || registrant->standing != Standing::kWaiting) return std::nullopt;
  registrant->standing = Standing::kMember;
  ++members_;
  if (said_.empty()) chief_.OnAdmitted(id);  // a chief publishes its state when it begins
  aggregator_.Admit(id, registrant->rules.pod, registrant->copy_seconds);
  aggregator_.SetDevice(id, registrant->device);
  update_monitor_.Admit(id);
  std::string how(membership::RoleName(registrant->rules.assigned));
  LogInfo("member {} of pod {} joined (start: {})", id, registrant->rules.pod, how);
  return RosterChange{
      .member = id, .pod = registrant->rules.pod, .joined = true, .reason = std::move(how)};
}

void Job::Publish(const Publication& publication, const Clock& clock) {
  const std::set<MemberId> lost(publication.lost.begin(), publication.lost.end());
  const Time now = clock.Now();
  graph_ = std::make_shared<const graph::Graph>(publication.graph);
  graph_epoch_ = epoch_ = std::max(epoch_ + 1, first_epoch_);
  ++graph_changes_;
  std::set<MemberId> changed(publication.changed.begin(), publication.changed.end());
  if (config_.averages_at_once) changed.merge(tree_.Span(*graph_));
  std::vector<RosterChange> changes;
  changes.reserve(publication.removed.size());
  for (const membership::Removal& removal : publication.removed) {
    changes.push_back(Depart(removal, lost.contains(removal.id), now));
  }
  for (const graph::Member& member : graph_->members()) {
    if (auto change = Admit(member.id)) changes.push_back(*std::move(change));
  }
  for (MemberId id : changed) {
    if (Registrant* member = registrants_.Find(id)) SendView(*member);
  }
  const Time published = clock.Now();
  graph_edits_.Add(static_cast<double>(publication.edits));
  publish_seconds_.Add(ToSeconds(published - publication.noticed));
  UpdateChief();
  BroadcastProgress(published);
  if (dispatcher_ && config_.has_centre)
    dispatcher_->SetCentre(graph::CentreOf(*graph_), published);
  // Leases are sent after the views, because exchanges need views but no leases.
  for (RosterChange& change : changes) {
    Registrant* registrant = registrants_.Find(change.member);
    if (registrant == nullptr) continue;
    if (change.joined && registrant->sink && dispatcher_)
      dispatcher_->AddMember(change.member, published);
    if (!change.joined && !registrant->sink) Erase(change.member, published);
  }
  for (RosterChange& change : changes) {
    change.noticed = publication.noticed;
    change.published = published;
    aggregator_.AddChange(std::move(change));
  }
}

void Job::SendView(Registrant& registrant) {
  HubMessage message;
  topology::v1::View& view = *message.mutable_view();
  view.set_epoch(epoch_);
  view.set_side(topology::v1::SIDE_PASSIVE);
  if (const graph::Member* member = graph_->Find(registrant.id)) {
    view.set_side(SideOf(member->side));
    for (MemberId id : graph_->Neighbours(registrant.id)) {
      const Registrant* neighbour = registrants_.Find(id);
      if (neighbour == nullptr) continue;
      topology::v1::Peer& peer = *view.add_neighbours();
      peer.set_member(id);
      peer.set_address(neighbour->address);
    }
  }
  if (config_.averages_at_once) tree_.Fill(registrant.id, view);
  Send(registrant, message);
}

void Job::Erase(MemberId id, Time now) {
  if (const Registrant* registrant = registrants_.Find(id); registrant && registrant->awaited)
    --awaited_;
  registrants_.by_id.erase(id);
  if (dispatcher_) dispatcher_->RemoveMember(id);
  if (dispatcher_) dispatcher_->Release(id, now);
  saving_.GiveUpUnreadable(unfit_);  // it may have been the last one still loading the checkpoint
}

void Job::Assign(const membership::Assignment& assignment) {
  Registrant* registrant = registrants_.Find(assignment.id);
  if (registrant == nullptr || registrant->standing != Standing::kWaiting) return;
  membership::Registrant& rules = registrant->rules;
  rules.assigned = assignment.role;
  rules.assigned_checkpoint = assignment.checkpoint;
  rules.ready_since.reset();
  registrant->unreadable.reset();
  HubMessage message;
  topology::v1::Start& start = *message.mutable_start();
  start.set_from(FromOf(assignment.role));
  start.set_never_trained(epoch_ == 0 && !record_is_old_);
  if (config_.scripted && dispatcher_) {
    *start.mutable_batching() = ToProto(dispatcher_->ledger().options().batching());
  }
  if (assignment.role != membership::Role::kKeep) rules.holds = membership::Holds::kNothing;
  if (assignment.role == membership::Role::kCheckpoint) {
    start.set_checkpoint_path(assignment.checkpoint);
  }
  if (assignment.role == membership::Role::kCopy) AddDonors(assignment.id, start);
  LogInfo("worker {} of pod {} is starting (start: {}): {}", assignment.id, rules.pod,
          membership::RoleName(assignment.role), assignment.reason);
  Send(*registrant, message);
}

// Each joiner gets the donors in a different order, so that not all ask the same one.
void Job::AddDonors(MemberId joiner, topology::v1::Start& start) const {
  std::vector<const Registrant*> donors;
  for (const auto& [id, registrant] : registrants_.by_id) {
    const bool waits_with_state = members_ == 0 && registrant.standing == Standing::kWaiting &&
                                  registrant.rules.holds == membership::Holds::kState;
    const bool member = registrant.standing == Standing::kMember;
    const bool answers = registrant.sink && !registrant.address.empty();
    if (id != joiner && answers && (member || waits_with_state)) donors.push_back(&registrant);
  }
  const auto avoid = [&donors](const auto& unhealthy) {
    if (!std::ranges::all_of(donors, unhealthy)) std::erase_if(donors, unhealthy);
  };
  avoid([](const Registrant* donor) { return donor->stalled; });
  avoid([this](const Registrant* donor) { return health_.IsSuspect(donor->id); });
  for (size_t i = 0; i < std::min(donors.size(), kMostDonors); ++i) {
    const Registrant& donor = *donors[(joiner + i) % donors.size()];
    topology::v1::Peer& peer = *start.add_donors();
    peer.set_member(donor.id);
    peer.set_address(donor.address);
  }
}

void Job::SetGranting(bool granting, Time now) {
  granting_ = granting;
  if (granting) leases_recalled_since_.reset();
  if (dispatcher_) dispatcher_->SetGranting(granting, now);
}

void Job::RecallLeases(Time now) {
  if (!leases_recalled_since_) {
    leases_recalled_since_ = now;
    saving_.ResetTries();
  }
  if (dispatcher_) dispatcher_->RecallAll(now);
}

void Job::SendFinish(Time now) {
  if (ending_.state().finish_since) return;
  ending_.Begin(now);
  saving_.ResetTries();
  // Workers of an earlier release cannot take part.
  const bool at_once = std::ranges::all_of(registrants_.by_id, [](const auto& each) {
    return each.second.standing != Standing::kMember || each.second.averages_at_once;
  });
  tree_.Clear();
  if (at_once) tree_.Span(*graph_);
  BroadcastProgress(now);  // so that a script knows how much was trained, even if the user stops it
  for (auto& [id, registrant] : registrants_.by_id) {
    registrant.settled = false;
    if (registrant.standing == Standing::kMember) Send(registrant, tree_.FinishMessage(id));
  }
}

void Job::NoteUnanswered(const Pending& request, Time now) {
  LogWarn("member {} has not answered for {:.0f} s, so the request is dropped", request.member,
          ToSeconds(now - request.since));
  evaluation_.took = std::max(evaluation_.took, now - request.since);
}

void Job::AskToFinalize(const Directives::ToMember& asked, Time now) {
  const std::optional<Pending>& before = ending_.state().finalize;
  if (before && config_.scripted) ending_.OnGone(before->member, now);  // the chief has resigned
  if (before && !saving_.state().request) NoteUnanswered(*before, now);
  ending_.AskToFinalize(asked, now);
}

void Job::AskToSave(const Directives::ToMember& asked, Time now) {
  const std::optional<Pending>& before = saving_.state().request;
  const Registrant* late = before ? registrants_.Find(before->member) : nullptr;
  if (late != nullptr && late->stalled) saving_.Drop();  // its volume is not the cause
  ending_.StopCopying();
  saving_.Ask(asked, /*is_final=*/false, now);
}

void Job::AskToEvaluate(MemberId member, Time now) {
  if (evaluation_.request) NoteUnanswered(*evaluation_.request, now);
  evaluate_.mutable_evaluate()->set_id(registrants_.next_request++);
  evaluate_at_ = DataEpochs();
  evaluation_.data_epochs = dispatcher_ ? dispatcher_->ledger().data_epochs_done() : 0;
  evaluation_.by = member;
  evaluation_.request = {.member = member, .since = now};
  registrants_.Send(member, evaluate_);
}

void Job::GiveUpOn(MemberId member, Time now) {
  ending_.OnGone(member, now);
  if (IsAsked(evaluation_.request, member)) {
    evaluation_.request.reset();
    evaluation_.ended_at = now;
  }
  if (IsAsked(saving_.state().request, member)) saving_.Drop();
}

void Job::StopEveryone(const std::string& reason) {
  stopped_ = true;
  for (auto& [id, registrant] : registrants_.by_id) Send(registrant, StopMessage(reason));
}

}  // namespace grapevine::coordinator
