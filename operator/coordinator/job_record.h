#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "api/member.h"
#include "operator/graph/graph.h"
#include "operator/progress/ledger.h"

namespace grapevine::coordinator {

// What a leader records about a job for the next leader, so that nothing is lost or counted twice.
//
// The record is written to the CommunicationGraph after each change of the graph, and now and then
// to save progress. It lacks what happened between the last write and the end of the leader. The
// new leader learns that from the members: they report their view, and their leases with the
// batches done.
//
//   members, graph  The recorded roster stays in force: nobody has to start again, and no roster is
//     empty only because the leader is new. Members that do not register within kSilence of the
//     first one are lost. A member whose view is newer than the record was admitted after it was
//     written, and is a member too. There is no new graph until all known members are back or lost.
//   epoch, ids      New ones are above last_epoch and last_member, and above all that members
//     report. A new leader first writes higher limits into the record, and skips the range between:
//     its predecessor may have issued some of these in its last moments, or while the record could
//     not be written, even to members that are lost too. If a member's epoch is newer than the
//     record, the latest graph is unknown, and the next one goes to all members.
//   progress        A batch is done if the record says so, or a member that claims its lease. So a
//     member must keep a finished lease until the coordinator says that a record was written after
//     its report (Progress.recorded_report). Leases are granted only when all known members are
//     back or lost, so that what they hold is not granted twice. Two members may claim the same
//     batches, if an earlier leader took them from one that was not told. Then the first to
//     register gets them (see progress::Ledger::Adopt), and they count once either way. Work is
//     done again only if a member is lost together with the leader before either recorded it, as
//     with any member that is lost before it reports.
//   the end         `finish` is sent only once the record says that the samples are used up.
//     Otherwise a later leader could find samples left when members have stopped training.
//
// The record is small: done batches are ranges, about as many as there are leases out.
struct JobRecord {
  struct Member {
    api::MemberId id = 0;
    std::string pod;
    std::string address;
  };

  uint64_t epoch = 0;       // of `graph`
  uint64_t last_epoch = 0;  // the highest that may have been issued
  api::MemberId last_member = 0;
  std::vector<Member> members;  // those of `graph`
  graph::Graph graph;
  std::optional<progress::Progress> progress;  // nullopt before the size of the data is known
  bool incomplete = false;                     // no members, but pods run: some may be members
  int64_t bytes_sent = 0;                      // stored in the job's status, not with the graph
};

}  // namespace grapevine::coordinator
