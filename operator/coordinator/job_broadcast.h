#pragma once

#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "operator/coordinator/chief_role.h"
#include "operator/coordinator/registrant.h"

namespace grapevine::coordinator {

// The message Progress to all members, and what the chief has published. Thread-compatible.
class Broadcast {
 public:
  // Sets the fields that concern neither the chief nor single members.
  using Filler = std::function<void(topology::v1::Progress&, Time now)>;

  Broadcast(Registrants& registrants, const ChiefRole& chief, Filler fill)
      : registrants_(registrants), chief_(chief), fill_(std::move(fill)) {}

  // A chief publishes its state when it begins its work.
  bool has_chief_state() const { return !chief_state_.empty(); }
  const std::vector<std::string>& summary() const { return summary_; }  // see JobStats

  // Tells the members at once if the chief has a new state, or begins or ends an evaluation.
  void OnChiefReport(const topology::v1::Report& report, Time now);
  bool IsDue(Time now) const;
  void SendToAll(Time now);

 private:
  void NoteChiefState(const std::string& state, Time now);
  void NoteSummary(const std::string& lines);
  bool ChiefEvaluates(Time now) const;

  Registrants& registrants_;
  const ChiefRole& chief_;
  const Filler fill_;
  std::string chief_state_;  // Progress.said
  std::vector<std::string> summary_;
  bool told_chief_evaluates_ = false;
  std::optional<Time> sent_at_;
};

}  // namespace grapevine::coordinator
