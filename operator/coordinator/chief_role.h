#pragma once

#include <cstdint>

#include "operator/coordinator/health_log.h"
#include "operator/coordinator/registrant.h"

namespace grapevine::coordinator {

// Which member is the chief of a script's job. The best member is one that is not stalled, then one
// that sees the checkpoints (a script saves beside them), then one that is not suspect. Among
// equals the chief stays, and a new one is that with the lowest id.
//
// Two must never write. So a chief is first asked to resign, and has a successor only once it has
// answered that its script is not writing and will not begin to.
//
// Borrows its arguments. Thread-compatible.
class ChiefRole {
 public:
  ChiefRole(Registrants& registrants, const HealthLog& health)
      : registrants_(registrants), health_(health) {}

  MemberId chief() const { return chief_; }      // 0: there is no member
  uint64_t request() const { return request_; }  // to the chief to resign; 0: none
  // Whether the chief's answer to that request is about to come.
  bool resigns() const;

  // Returns true if chief() or request() has changed.
  bool Update();
  // Call it when a member is admitted, so that workers that start together have the first of them
  // as their chief, in whatever order they get ready. The chief is not asked, so do not call it
  // once one has begun its work.
  void OnAdmitted(MemberId member);
  // `request`: Report.resigned. Returns true if it was the awaited answer.
  bool OnResigned(MemberId member, uint64_t request);
  // `chief`: Register.chief of a member of an earlier coordinator. The first one counts.
  void Inherit(MemberId chief);

 private:
  int Rank(const Registrant& member) const;  // lower is better
  const Registrant* Member(MemberId id) const;
  const Registrant* Best() const;

  Registrants& registrants_;
  const HealthLog& health_;
  MemberId chief_ = 0;
  uint64_t request_ = 0;
  bool inherited_ = false;
};

}  // namespace grapevine::coordinator
