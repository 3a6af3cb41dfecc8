#pragma once

#include <map>
#include <string>

#include "operator/training_job/observed.h"

namespace grapevine::training_job {

inline constexpr int kAlike = 4;  // this many equal failures are no accident
inline constexpr Duration kShortLife = 60s;
inline constexpr Duration kShortLifeOfScript = 300s;  // its imports alone may take a minute
inline constexpr Duration kLongestWait = 30s;
inline constexpr int kMostRefused = 3;  // pods of a slot that kubelets refused; older ones go

// Begins the message of a job that ends for Failures::failed_start.
inline constexpr char kFailedStart[] = "all scripts failed before any worker was ready";

struct Failures {
  int32_t restarts = 0;   // pods that ended by themselves or were unhealthy, so far
  int32_t disrupted = 0;  // pods that the cluster took, so far
  bool too_many = false;  // more than maxRestarts
  bool alike = false;     // all failed soon after their start for one cause, and none works
  std::string last;       // "digits-0-3, exit code 1: loss not finite"; empty when none is known
  // A pod whose script ended without an error, though the job has no result; empty for none.
  std::string ended_early;
  // The last failure, if the job has kEndIfStartFailsAnnotation, no worker has been ready, a pod
  // has failed in each slot, and a second one in any. A single failure may be temporary, such as
  // that of a download. Otherwise empty.
  std::string failed_start;
  std::map<GroupSlot, Duration> waits;  // time until the slot gets another pod; absent: none
};

// Counts pods that ended by themselves while the job needed them. Pods that the operator deleted,
// that the cluster took, or that ended after `finish` do not count. Finished pods stay until the
// job ends, for their logs and for this count. If the cluster removes them, the count does not
// fall. The pod of an unhealthy worker counts although the operator ends it, also after
// `finish`.
//
// A script that ends without an error has not failed. Either it has left the job, or it never
// called finish(); then another try would end the same way.
//
// A slot gets its next pod at once, unless its last two or more pods each lived less than
// kShortLife (scripts: kShortLifeOfScript). Then it waits for 1 s, twice as long each time, and at
// most kLongestWait. This includes pods that the cluster takes or refuses right after their
// creation, also refused ones that are deleted by now. Pure.
Failures JudgeFailures(const Observed& observed);

// Corrects the states of a script's pods by what their sidecars have told the coordinator. An exit
// status tells less: a wrapper such as `python train.py | tee log` hides it, and torchrun changes
// it.
//
//   the pod      its script                                              is marked as
//   -----------  ------------------------------------------------------  -------------------
//   exit 0       was killed or has raised an error                       failed
//   any status   had the result, and was made to exit before its end     failed
//   other exit   was made to exit, since it left or the job stopped it   succeeded, excused
//   other exit   has the result of a stopped job, and exited by itself   succeeded, excused
//   just ended   has a sidecar whose last message may still come         running
//
// A script with the result of a stopped job gets a KeyboardInterrupt, which it may answer with any
// exit status. Pure.
void MarkScriptEnds(Observed& observed);

}  // namespace grapevine::training_job
