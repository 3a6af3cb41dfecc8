#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "api/member.h"
#include "base/clock.h"

namespace grapevine::membership {

using api::MemberId;

// Decides who is in the roster, as a pure function of the pods and registrants at `now`.

inline constexpr Duration kJoinBatch = 100ms;  // from the first one ready; leaves never wait
inline constexpr Duration kBrokenStream = 1s;  // a stream may be broken this long
inline constexpr Duration kSilence = 5s;       // reports come every second
// How long to wait for lost members once the last one is lost. Most suspended machines and broken
// networks are back by then, and a job whose pods never come back loses only this time.
inline constexpr Duration kReturn = 30s;

// How a registrant gets its model.
enum class Role : uint8_t {
  kUnassigned,
  kSeed,        // first member: initialise from the job's seed
  kCheckpoint,  // first member: load the checkpoint that the decision names
  kKeep,        // first member: go on with the job's state that it still holds
  kCopy,        // joiner: copy from a donor
};
std::string_view RoleName(Role role);  // "seed", "checkpoint", ...

// The model that a registrant has, as it reported when it registered (kNothing, kState) or became
// ready. It counts only while it matches the registrant's latest assignment: otherwise the
// registrant is overwriting it.
enum class Holds : uint8_t {
  kNothing,
  kSeed,
  kCheckpoint,
  kCopy,   // copied from a member since it registered: as fresh as the roster's
  kState,  // left over from an earlier membership of this job
};

// One per registered control stream, whether a member or waiting. A reconnect with the id of a
// member updates that member's entry; any other registration gets a new entry with a new id.
struct Registrant {
  MemberId id = 0;
  std::string pod;
  bool member = false;                 // in the roster now
  std::optional<std::string> leaving;  // why, once it has said that it leaves
  std::optional<Time> broken_since;    // set while the stream is broken
  Time last_report{};                  // registration counts as one
  bool dials_only = false;             // others cannot connect to it
  bool lacks_checkpoints = false;      // it cannot read or write them

  // The rest only matters while it waits.
  std::optional<Time> ready_since;  // since then it can begin with what it holds
  Role assigned = Role::kUnassigned;
  std::string assigned_checkpoint;  // for Role::kCheckpoint
  Holds holds = Holds::kNothing;
  std::string held_checkpoint;  // for Holds::kCheckpoint
};

// Terminating: has a deletionTimestamp. Disrupted: has a DisruptionTarget condition.
enum class PodState : uint8_t { kRunning, kTerminating, kDisrupted, kFinished, kReplaced };

struct Pod {
  std::string name;
  PodState state = PodState::kRunning;
  bool pending = false;  // not started yet: no lost member can return from it
};

struct Observation {
  std::vector<Registrant> registrants;
  std::vector<Pod> pods;   // unlisted ones are gone; a registrant of an unlisted pod waits
  std::string checkpoint;  // the job's newest complete one, empty for none
  // When the roster last had members; only set if the job had come further than `checkpoint`.
  std::optional<Time> unsaved_at;
  bool awaits_checkpoint = false;  // if all members leave, one of them writes a newer one
  bool finishing = false;          // `finish` was sent
  // There is a final result that may count: then an empty roster does not train again.
  bool has_result = false;
  // A start from the seed gives each registrant different weights, so only one does it, and the
  // others copy from it.
  bool own_weights = false;
  bool resumes = false;       // there is a checkpoint, even if no registrant has reported it yet
  bool seed_is_file = false;  // a start from the seed reads another job's checkpoint
};

struct Removal {
  MemberId id = 0;
  std::string reason;  // "its pod worker-3-0 is being deleted"
};

struct Assignment {
  MemberId id = 0;
  Role role = Role::kUnassigned;
  std::string checkpoint;  // for kCheckpoint
  std::string reason;
};

// How an empty roster starts again; the coordinator sets the progress accordingly.
enum class Start : uint8_t {
  kNone,        // the roster was not empty, or still is
  kSeed,        // progress is zero
  kCheckpoint,  // progress is the checkpoint's
  kSurvivor,    // progress stays
};

struct Decision {
  std::vector<MemberId> admit;     // ascending
  std::vector<Removal> remove;     // members that leave, ascending
  std::vector<Removal> forget;     // registrants that waited and are gone
  std::vector<Assignment> assign;  // new roles for waiting registrants
  std::vector<MemberId> stop;      // waiting registrants that the job no longer needs
  Start start = Start::kNone;
  std::string checkpoint;     // for Start::kCheckpoint
  bool leave_finish = false;  // all were lost after `finish`: train on from what is left
  // When to decide again even if nothing happens; nullopt for never.
  std::optional<Time> next_check;
};

// A member leaves at once if its pod is terminating, disrupted, finished or gone, if it says so, or
// if its pod has registered again; otherwise after kBrokenStream or kSilence. All registrants that
// are ready join together, kJoinBatch after the first of them was ready, or with any leave.
//
// If the roster has members, all waiting registrants are told to copy, and only copies are
// admitted. If it is empty, those that hold the job's state (kState, kCopy) start with it, and the
// others copy from them. If nobody holds it, all load `checkpoint`. If there is none, all start
// from the seed; with `own_weights` only one registrant does, and the others get no role until it
// is a member or gone. Roles are assigned again when this changes. But if a new start would lose
// work, and a pod still runs that may return with it, no new roles are assigned, for at most
// kReturn, nor with `awaits_checkpoint`. While finishing, nobody is admitted and waiting
// registrants are stopped, unless all members are lost.
//
// Nobody can copy from a registrant that only dials. So it never begins an empty roster, and such
// members are removed when no other member is left. One that lacks the checkpoints does not begin a
// roster if a checkpoint exists.
//
// With `resumes`, nobody starts from the seed. If `checkpoint` is empty, that empty path is
// assigned: a worker then searches again, and reports a checkpoint or why it has found none.
//
// The caller must read all pending reports first, so that nobody counts as silent because the
// coordinator was busy, and then apply the whole decision. Pure; O(n log n).
Decision Decide(const Observation& observation, Time now);

// One line per fact, for logs and scenario tests.
std::string Describe(const Decision& decision, Time now);

}  // namespace grapevine::membership
