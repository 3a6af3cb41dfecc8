#include "operator/coordinator/job_ending.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "api/leave_reason.h"
#include "base/log.h"
#include "base/text.h"
#include "fmt/format.h"
#include "operator/coordinator/registration.h"

namespace grapevine::coordinator {
namespace {

// The evaluation is shared if one member would need longer than this. If it is shorter, the others
// would hardly finish copying the weights.
constexpr double kShareFromSeconds = 2;
constexpr int64_t kMostTestSamples = 1'000'000'000;
// The limits of the job's status.
constexpr size_t kMostMetrics = 50;
constexpr size_t kLongestMetricName = 63;
constexpr size_t kLongestFinalizeError = 4096;

double ValueOr(bool known, double value) {
  return known ? value : std::numeric_limits<double>::quiet_NaN();
}

std::map<std::string, double> MetricsOf(const topology::v1::ScriptResult& result) {
  const std::map<std::string, double> all(result.metrics().begin(), result.metrics().end());
  std::map<std::string, double> kept;
  for (const auto& [name, value] : all) {
    if (kept.size() < kMostMetrics && !name.empty() && name.size() <= kLongestMetricName) {
      kept.emplace(name, value);
    }
  }
  if (kept.size() < all.size()) {
    LogWarn("{} of {} metrics are kept: at most {}, with names of 1 to {} bytes", kept.size(),
            all.size(), kMostMetrics, kLongestMetricName);
  }
  return kept;
}

HubMessage IdleMessage() {
  HubMessage message;
  message.mutable_idle();
  return message;
}

}  // namespace

void Ending::Begin(Time now, bool cut_short) {
  state_.finish_since = now;
  state_.cut_short = cut_short;
}

void Ending::Cancel() {
  state_.finish_since.reset();
  state_.cut_short = false;
  state_.idle = false;
  state_.meeting.reset();
  received_.clear();
  left_.clear();
  offer_.reset();
  ForgetFinalize();
  state_.final_result.reset();
}

bool Ending::OnReport(Registrant& member, const topology::v1::Report& report, int64_t parameters,
                      Time now) {
  const bool equal = report.equal_members() == 0 || report.equal_members() >= registrants_.members;
  const bool was_settled = std::exchange(member.settled, report.settled() && equal);
  member.settled_by_tree = report.equal_members() > 0;
  NoteReceived(member.id, report.bytes_received(), parameters, now);
  return member.settled && !was_settled;
}

void Ending::NoteReceived(MemberId member, int64_t bytes, int64_t parameters, Time now) {
  const auto total = static_cast<double>(bytes);
  Received& received = received_.try_emplace(member, Received{total, total}).first->second;
  const double model = static_cast<double>(parameters) * sizeof(float);
  if (total - received.moved < kLeastMove || total - received.first > kMostModels * model) return;
  received.moved = total;
  state_.weights_moved_at = now;
}

void Ending::Forgive(Duration pause) {
  Postpone(state_.finalize, pause);
  if (!state_.finish_since) return;
  state_.weights_moved_at = std::max(state_.weights_moved_at, *state_.finish_since) + pause;
}

void Ending::OnRegister(const topology::v1::Register& registration) {
  if (config_.scripted) state_.scripts[registration.pod()] = {.pod_uid = registration.pod_uid()};
}

EndState::Script* Ending::ScriptOf(const Registrant& registrant) {
  const auto script = state_.scripts.find(registrant.rules.pod);
  const bool found = script != state_.scripts.end() && script->second.pod_uid == registrant.pod_uid;
  return found ? &script->second : nullptr;
}

void Ending::OnLeave(const Registrant& registrant, bool script_left) {
  if (EndState::Script* script = ScriptOf(registrant)) {
    script->leave_reason = registrant.rules.leaving;
    script->released |= script_left;
  }
}

void Ending::StopLateWorker(Registrant& registrant) {
  if (EndState::Script* script = ScriptOf(registrant)) script->released = true;
  Send(registrant, StopMessage(state_.cut_short ? api::kJobStops : api::kNoNewWorkers));
}

void Ending::OnDeparted(const Registrant& member) {
  if (state_.finish_since && !state_.meeting && !member.settled) left_.push_back(member.rules.pod);
}

void Ending::SendIdle() {
  if (std::exchange(state_.idle, true)) return;
  for (auto& [id, registrant] : registrants_.by_id) {
    if (registrant.standing == Standing::kMember) Send(registrant, IdleMessage());
  }
}

void Ending::SetSettled(bool settled, Time now) {
  api::Meeting meeting{.seconds = ToSeconds(now - state_.finish_since.value_or(now)),
                       .left = left_};
  size_t members = 0;
  bool by_tree = true;
  for (const auto& [id, registrant] : registrants_.by_id) {
    if (registrant.standing != Standing::kMember) continue;
    ++members;
    by_tree = by_tree && registrant.settled_by_tree;
    if (!settled && !registrant.settled) meeting.apart.push_back(registrant.rules.pod);
  }
  if (meeting.met() && members > 1) {
    meeting.way = by_tree ? api::Meeting::Way::kTree : api::Meeting::Way::kExchanges;
  }
  state_.meeting = std::move(meeting);
}

void Ending::SendPending(MemberId member) {
  if (state_.idle) registrants_.Send(member, IdleMessage());
  if (!final_evaluation_ && IsAsked(state_.finalize, member)) registrants_.Send(member, finalize_);
  if (slices_.contains(member)) registrants_.Send(member, slices_[member]);
  if (final_evaluation_) ServeSlices();
}

void Ending::OnGone(MemberId member, Time now) {
  if (offer_ && IsAsked(saving_.state().request, member)) AskForCopy(now);
  if (IsAsked(state_.finalize, member)) {
    ForgetFinalize();
  } else if (final_evaluation_) {
    final_evaluation_->Remove(member);
    slices_.erase(member);
    ServeSlices();
  }
}

void Ending::OnCheckpoint(const Registrant& writer, const std::string& path,
                          const topology::v1::OfferedState& offered, Time now) {
  const bool has_result = state_.final_result && state_.final_result->pod == writer.rules.pod;
  if (path.empty()) {
    if (final_evaluation_) ForgetFinalize();  // another member may be able to write
    if (has_result && offered.bytes() > 0) offer_ = Offer{.source = writer.id, .state = offered};
    if (offer_) AskForCopy(now);
    return;
  }
  if (final_evaluation_) path_ = path;
  if (final_evaluation_ && final_evaluation_->finished()) EndFinalize(now);
  if (has_result || (offer_ && offer_->asked.back() == writer.id))
    state_.final_result->checkpoint = path;
  offer_.reset();
}

void Ending::AskForCopy(Time now) {
  const Registrant* source = registrants_.Find(offer_->source);
  if (source == nullptr || !source->sink || source->address.empty() ||
      offer_->asked.size() == kMostCopies)
    return offer_.reset();
  const Registrant* next = nullptr;
  for (const auto& [id, other] : registrants_.by_id) {
    const bool can_write = other.standing == Standing::kMember && other.sink && !other.stalled &&
                           !other.rules.lacks_checkpoints;
    // The newest one is the least likely to share the source's node.
    if (can_write && id != source->id && std::ranges::count(offer_->asked, id) == 0) next = &other;
  }
  if (next == nullptr) return offer_.reset();
  LogInfo("member {} writes the final checkpoint for member {}", next->id, source->id);
  offer_->asked.push_back(next->id);
  saving_.AskForCopy(next->id, *source, offer_->state, now);
}

bool Ending::AwaitsCheckpoint(Time now) const {
  const std::optional<Pending>& request = saving_.state().request;
  return state_.final_result && request && now - request->since < kCopyLimit;
}

void Ending::AskToFinalize(const Directives::ToMember& asked, Time now) {
  if (state_.finalize && saving_.state().request) {
    saving_.GiveUp();
    ForgetFinalize();
  } else if (state_.finalize) {
    ++state_.finalize_errors;
    state_.final_result = EndState::Final{
        .error = fmt::format("member {} has not answered", state_.finalize->member)};
    ForgetFinalize();
  }
  if (config_.scripted) {
    // The result of an earlier script does not count: its pod has failed or is gone.
    if (state_.final_result && state_.final_result->error.empty()) state_.final_result.reset();
    result_.reset();
    offer_.reset();
    const Registrant* finalizer = registrants_.Find(asked.member);
    if (finalizer != nullptr) state_.script_finalizers.insert(finalizer->rules.pod);
  }
  finalize_.mutable_finalize()->set_id(registrants_.next_request++);
  finalize_.mutable_finalize()->set_checkpoint_follows(!asked.path.empty());
  saving_.Drop();  // the final checkpoint replaces one requested during training
  state_.finalize = {.member = asked.member, .since = now};
  path_ = asked.path;
  registrants_.Send(asked.member, finalize_);
}

void Ending::ForgetFinalize() {
  state_.finalize.reset();
  final_evaluation_.reset();
  slices_.clear();
}

bool Ending::OnFinalized(const Registrant& registrant, const topology::v1::Finalized& finalized,
                         Time now) {
  if (!IsAsked(state_.finalize, registrant.id) || final_evaluation_ ||
      finalize_.finalize().id() != finalized.id()) {
    return false;
  }
  const int64_t samples = finalized.test_samples();
  if (!finalized.error().empty()) return FailFinalize(finalized.error());
  if (config_.scripted) return TakeScriptResult(registrant, finalized.result(), now);
  if (samples < 1 || samples > kMostTestSamples) {
    return FailFinalize(fmt::format("finalized.test_samples must be from 1 to {}, got {}",
                                    kMostTestSamples, samples));
  }
  std::set<MemberId> members{registrant.id};
  if (finalized.evaluation_seconds() >= kShareFromSeconds && !registrant.address.empty()) {
    for (const auto& [id, other] : registrants_.by_id) {
      if (other.standing == Standing::kMember && other.sink) members.insert(id);
    }
  }
  LogInfo("member {} has the final weights; {} evaluate {} samples (about {:.1f} s for one worker)",
          registrant.id, members.size(), samples, finalized.evaluation_seconds());
  final_evaluation_.emplace(registrant.id, samples, members);
  if (!path_.empty()) saving_.Ask({registrant.id, path_}, /*is_final=*/true, now);
  ServeSlices();
  return false;
}

// The script keeps running. Whether its result counts is only known once its pod has ended.
bool Ending::TakeScriptResult(const Registrant& registrant,
                              const topology::v1::ScriptResult& result, Time now) {
  const std::string& pod = registrant.rules.pod;
  LogInfo("the script of pod {} has the final result", pod);
  ForgetFinalize();
  state_.final_result = EndState::Final{.pod = pod};
  result_ = Evaluation{.member = registrant.id, .data_epochs = data_epochs_(), .at = now};
  SetNumbers(result);
  if (!path_.empty()) saving_.Ask({registrant.id, path_}, /*is_final=*/true, now);
  return true;
}

bool Ending::OnLaterResult(const Registrant& registrant, const topology::v1::ScriptResult& result) {
  const std::optional<EndState::Final>& known = state_.final_result;
  if (!result_ || !known || known->pod != registrant.rules.pod) return false;
  if (known->loss || known->accuracy || !known->metrics.empty()) return false;
  SetNumbers(result);
  return true;
}

void Ending::SetNumbers(const topology::v1::ScriptResult& result) {
  if (result.has_loss()) state_.final_result->loss = result.loss();
  if (result.has_accuracy()) state_.final_result->accuracy = result.accuracy();
  result_->loss = ValueOr(result.has_loss(), result.loss());
  result_->accuracy = ValueOr(result.has_accuracy(), result.accuracy());
  result_->metrics = state_.final_result->metrics = MetricsOf(result);
}

bool Ending::FailFinalize(const std::string& error) {
  LogError("member {} could not finalize: {}", state_.finalize->member, error);
  ForgetFinalize();
  ++state_.finalize_errors;
  state_.final_result =
      EndState::Final{.error = std::string(Beginning(error, kLongestFinalizeError))};
  return true;
}

// The finalizer comes last, because it repeats another member's slice if none is free.
void Ending::ServeSlices() {
  const MemberId finalizer = final_evaluation_->finalizer();
  const Registrant* source = registrants_.Find(finalizer);
  if (source == nullptr) return;
  const auto serve = [&](MemberId id) {
    Registrant* member = registrants_.Find(id);
    if (member == nullptr || !member->sink) return;
    const auto slice = final_evaluation_->Take(id);
    if (!slice) return;
    HubMessage& message = slices_[id];
    topology::v1::EvaluateSlice& request = *message.mutable_evaluate_slice();
    request.set_id(registrants_.next_request++);
    request.set_finalize(finalize_.finalize().id());
    request.mutable_finalizer()->set_member(finalizer);
    request.mutable_finalizer()->set_address(source->address);
    request.set_first_sample(slice->first);
    request.set_end_sample(slice->end);
    Send(*member, message);
  };
  for (const MemberId id : final_evaluation_->members()) {
    if (id != finalizer) serve(id);
  }
  serve(finalizer);
}

bool Ending::OnSliceEvaluated(const Registrant& registrant,
                              const topology::v1::SliceEvaluated& evaluated, Time now) {
  auto sent = slices_.find(registrant.id);
  if (sent == slices_.end() || sent->second.evaluate_slice().id() != evaluated.id()) return false;
  const topology::v1::EvaluateSlice& asked = sent->second.evaluate_slice();
  const int64_t samples = asked.end_sample() - asked.first_sample();
  slices_.erase(sent);
  std::string error = evaluated.error();
  if (error.empty() && (evaluated.correct() < 0 || evaluated.correct() > samples)) {
    error = fmt::format("slice_evaluated.correct must be from 0 to {}, got {}", samples,
                        evaluated.correct());
  }
  if (!error.empty()) {
    if (registrant.id == final_evaluation_->finalizer()) return FailFinalize(error);
    LogWarn("member {} is left out of the evaluation: {}", registrant.id, error);
    final_evaluation_->Remove(registrant.id);
  } else {
    final_evaluation_->Answer(registrant.id, evaluated.loss_sum(), evaluated.correct());
  }
  if (final_evaluation_->finished()) return EndFinalize(now);
  ServeSlices();
  return false;
}

bool Ending::EndFinalize(Time now) {
  if (saving_.state().request) return false;
  const FinalEvaluation& done = *final_evaluation_;
  state_.final_result = EndState::Final{.loss = done.loss(),
                                        .accuracy = done.accuracy(),
                                        .samples = done.samples(),
                                        .checkpoint = path_};
  result_ = Evaluation{.member = done.finalizer(),
                       .data_epochs = data_epochs_(),
                       .loss = done.loss(),
                       .accuracy = done.accuracy(),
                       .samples = done.samples(),
                       .at = now};
  ForgetFinalize();
  return true;
}

}  // namespace grapevine::coordinator
