#include "operator/coordinator/job_evaluations.h"

#include <algorithm>
#include <utility>

#include "base/log.h"

namespace grapevine::coordinator {

void Evaluations::Ask(MemberId member, Time now) {
  if (state_.request) NoteUnanswered(*state_.request, now);
  message_.mutable_evaluate()->set_id(registrants_.next_request++);
  asked_at_ = leasing_.data_epochs();
  CountFromNow();
  state_.by = member;
  state_.request = {.member = member, .since = now};
  registrants_.Send(member, message_);
}

bool Evaluations::OnEvaluated(MemberId member, const topology::v1::Evaluated& evaluated, Time now) {
  if (!IsAsked(state_.request, member) || message_.evaluate().id() != evaluated.id()) {
    return false;
  }
  const Pending asked = *std::exchange(state_.request, std::nullopt);
  state_.ended_at = now;
  if (!evaluated.error().empty()) {
    LogError("member {} could not evaluate: {}", member, evaluated.error());
    return true;
  }
  state_.took = now - asked.since;
  results_.push_back({.member = member,
                      .data_epochs = asked_at_,
                      .loss = evaluated.loss(),
                      .accuracy = evaluated.accuracy(),
                      .samples = evaluated.samples(),
                      .at = now});
  if (results_.size() > JobStats::kMaxEvaluations) results_.pop_front();
  return true;
}

void Evaluations::NoteUnanswered(const Pending& request, Time now) {
  LogWarn("member {} has not answered for {:.0f} s, so the request is dropped", request.member,
          ToSeconds(now - request.since));
  state_.took = std::max(state_.took, now - request.since);
}

void Evaluations::OnGone(MemberId member, Time now) {
  if (!IsAsked(state_.request, member)) return;
  state_.request.reset();
  state_.ended_at = now;
}

void Evaluations::SendPending(MemberId member) {
  if (IsAsked(state_.request, member)) registrants_.Send(member, message_);
}

}  // namespace grapevine::coordinator
