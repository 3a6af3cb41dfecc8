#include "operator/coordinator/chief_role.h"

#include <tuple>
#include <utility>

namespace grapevine::coordinator {

int ChiefRole::Rank(const Registrant& member) const {
  return (member.stalled ? 4 : 0) + (member.rules.lacks_checkpoints ? 2 : 0) +
         (health_.IsSuspect(member.id) ? 1 : 0);
}

const Registrant* ChiefRole::Member(MemberId id) const {
  const Registrant* found = registrants_.Find(id);
  return found != nullptr && found->standing == Standing::kMember ? found : nullptr;
}

const Registrant* ChiefRole::Best() const {
  const auto key = [this](const Registrant& each) {
    return std::tuple(Rank(each), each.id != chief_, each.id);
  };
  const Registrant* best = nullptr;
  for (const auto& [id, each] : registrants_.by_id) {
    if (each.standing != Standing::kMember) continue;
    if (best == nullptr || key(each) < key(*best)) best = &each;
  }
  return best;
}

bool ChiefRole::resigns() const {
  const Registrant* chief = Member(chief_);
  return request_ != 0 && chief != nullptr && !chief->stalls.may_be_writing();
}

bool ChiefRole::Update() {
  const Registrant* chief = Member(chief_);
  if (chief != nullptr && (request_ != 0 || Rank(*chief) == 0)) return false;
  const Registrant* best = Best();
  if (best == chief) return chief == nullptr && std::exchange(chief_, 0) != 0;
  if (chief != nullptr && (!best->sink || chief->stalls.may_be_writing())) return false;
  if (chief != nullptr && chief->stalls.known()) {
    request_ = registrants_.next_request++;
  } else {
    chief_ = best->id;
    request_ = 0;
  }
  return true;
}

void ChiefRole::OnAdmitted(MemberId member) {
  const Registrant *chief = Member(chief_), *admitted = Member(member);
  if (chief == nullptr || admitted == nullptr || chief->stalls.may_be_writing()) return;
  if (request_ == 0 && member < chief_ && Rank(*admitted) <= Rank(*chief)) chief_ = member;
}

bool ChiefRole::OnResigned(MemberId member, uint64_t request) {
  if (member != chief_ || request == 0 || request != request_) return false;
  request_ = 0;
  if (const Registrant* best = Best()) chief_ = best->id;
  return true;
}

void ChiefRole::Inherit(MemberId chief) {
  if (Member(chief) == nullptr || std::exchange(inherited_, true)) return;
  chief_ = chief;
  request_ = 0;
}

}  // namespace grapevine::coordinator
