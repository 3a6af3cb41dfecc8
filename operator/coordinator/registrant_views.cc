#include "operator/coordinator/registrant_views.h"

namespace grapevine::coordinator {

void AddRegistrants(const std::map<MemberId, Registrant>& registrants, const HealthLog& health,
                    const std::string& unfrozen, Snapshot& snapshot) {
  for (const auto& [id, registrant] : registrants) {
    if (!registrant.built) continue;
    const bool departed = registrant.standing == Standing::kDeparted;
    RegistrantView& view = (departed ? snapshot.departed : snapshot.registrants).emplace_back();
    view.rules = registrant.rules;
    view.rules.id = id;
    view.rules.member = registrant.standing == Standing::kMember;
    view.rules.dials_only = registrant.address.empty();
    view.awaited = registrant.awaited;
    view.pod_uid = registrant.pod_uid;
    view.address = registrant.address;
    view.connected = registrant.sink != nullptr;
    view.settled = registrant.settled;
    view.suspect = health.IsSuspect(id) || registrant.left_as_suspect;
    view.has_model = registrant.has_model;
    view.saves_when_leaving = registrant.saves_when_leaving;
    view.released = registrant.released;
    view.stalled = registrant.stalled;
    view.averages_other_tensors = !registrant.awaited && registrant.unfrozen != unfrozen;
    view.pause = registrant.stalls.pause();
    if (view.pause >= StallDetector::kReportLasts)
      view.described_pause = registrant.stalls.Describe();
    view.transfer = registrant.transfer;
  }
}

}  // namespace grapevine::coordinator
