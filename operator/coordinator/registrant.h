#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "base/clock.h"
#include "base/log.h"
#include "operator/coordinator/sink.h"
#include "operator/coordinator/stall_detector.h"
#include "operator/membership/roster.h"

namespace grapevine::coordinator {

using api::MemberId;

// Whether a registrant is in the roster. In the table, (none) is one that the job does not know, or
// has dropped; the rest of its leases is then free for others.
//
// clang-format off
//   standing  what happens                        next      what it does
//   --------  ----------------------------------  --------  ---------------------------------------
//   (none)    Register                            Waiting   send Assign
//   (none)    an earlier coordinator's record lists it,   Member    wait for it to register
//             or it registers with a newer view
//   Waiting   Built                               Waiting   from now on Observe shows it
//   Waiting   Directives::assign                  Waiting   send Start
//   Waiting   Ready                               Waiting   note what it holds
//   Waiting   a graph with it is published        Member    send its view and leases
//   Waiting   its stream breaks before Built      (none)
//   Waiting   its stream breaks later             Waiting   leave it to Directives::forget
//   Waiting   its pod registers again             (none)    the new registrant gets another id
//   Waiting   Directives::forget                  (none)    close its stream
//   Member    its stream breaks                   Member    keep its leases, grant no more
//   Member    Register                            Member    send again all that it may lack
//   Member    a graph without it is published     Departed  send a view without neighbours
//   Departed  Directives::release                 Departed  send Stop once it has sent Leave
//   Departed  it has no stream, or that breaks    (none)
//   Departed  Directives::forget                  (none)    close its stream
// clang-format on
enum class Standing : uint8_t {
  kWaiting,
  kMember,
  kDeparted,  // left the roster; it may still hand back leases and save the model
};

// A worker that has registered with a job of the coordinator.
struct Registrant {
  MemberId id = 0;
  Standing standing = Standing::kWaiting;
  std::string pod_uid;
  std::string address;
  std::string device;          // as reported in Built
  std::string unfrozen;        // the same
  std::string inputs;          // see topology::v1::Report::inputs
  std::shared_ptr<Sink> sink;  // null while the stream is broken
  bool built = false;
  int64_t batches_before = 0;  // as reported in Built, but in batches of the job's size
  bool settled = false;
  bool settled_by_tree = false;
  bool has_heard = false;  // what the job's speaker said last
  bool awaited =
      false;  // a member from an earlier coordinator that has not registered with this one yet
  StallDetector stalls;
  bool stalled = false;        // by that, or by failurePolicy.stallSeconds
  Duration described_pause{};  // in the health log; it is updated when the pause has doubled
  bool has_model = false;
  bool saves_when_leaving = false;  // see RegistrantView
  bool released = false;
  bool left_as_suspect = false;
  double copy_seconds = 0;
  std::string transfer;                   // see RegistrantView
  std::optional<std::string> unreadable;  // why it could not load its assigned checkpoint
  std::optional<int64_t> logged_before;   // see topology::v1::Report
  uint64_t last_report = 0;               // number of the last one
  uint64_t recorded_report = 0;           // the last one whose leases are in a written record
  membership::Registrant rules;           // Observe sets `id`, `member` and `dials_only`
};

inline void Send(Registrant& registrant, const HubMessage& message) {
  if (!registrant.sink || registrant.sink->Send(message)) return;
  LogWarn("member {} does not read its messages, so its stream is closed", registrant.id);
  registrant.sink->Close();
}

// The registrants of one job.
struct Registrants {
  Registrant* Find(MemberId id) {
    const auto found = by_id.find(id);
    return found == by_id.end() ? nullptr : &found->second;
  }
  void Send(MemberId id, const HubMessage& message) {
    if (Registrant* registrant = Find(id)) coordinator::Send(*registrant, message);
  }

  std::map<MemberId, Registrant> by_id;
  size_t members = 0;  // those whose standing is kMember
  size_t awaited = 0;  // those that are `awaited`
  MemberId next_member = 1;
  uint64_t next_request = 0;  // the id of the next request to any of them
};

}  // namespace grapevine::coordinator
