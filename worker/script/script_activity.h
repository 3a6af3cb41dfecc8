#pragma once

#include <cstdint>
#include <memory>

#include "base/mutex.h"
#include "worker/script/mapped_file.h"

namespace grapevine::script {

// What a script is doing, and whether it may begin to write as the chief. Script and sidecar share
// this in memory, since a script that hangs neither sends nor reads messages. The script's end is
// python/grapevine/_sidecar/activity.py. The memory has 32-bit words:
//
//   0           sidecar  the term, which grows whenever this worker loses the role of the chief
//   1 + 3 * r   rank r   its place, plus 256 times the number of places that it has entered
//   2 + 3 * r   rank r   its process id; 0: none
//   3 + 3 * r   rank r   the signal on which it prints the stacks of its threads
//
// A rank enters kEvaluation and then checks that the term is the one in which it became the chief.
// The sidecar increases the term and then checks that no rank is in kEvaluation. So at least one of
// them sees what the other has done.
//
// Thread-safe.
class ScriptActivity {
 public:
  // As topology::v1::Activity::Place.
  enum class Place : uint8_t { kWaiting, kLoader, kStep, kEvaluation, kOther, kAfterFinish };
  static constexpr int kMostRanks = 256;

  ScriptActivity();

  // For the script. Null if the system has none; nothing is known about the script then.
  const std::shared_ptr<MappedFile>& memory() const { return memory_; }

  void NoteMessage();           // from the script; it counts as progress
  void SetWaiting(bool waits);  // for batches, for the job's end or for the coordinator
  void NoteResult();            // the script has given the job's result
  Place place() const;
  uint64_t count() const;  // changes with all progress

  // `named`: the coordinator names this worker as the chief. `resign`: see topology::v1::Progress.
  void SetRole(bool named, uint64_t resign);
  struct Role {
    bool is_chief = false;
    uint32_t term = 0;  // in which it last was
  };
  Role role() const;
  // The request to resign, once the script cannot write any more; otherwise 0.
  uint64_t Resigned() const;
  // The script is to get the final model, and keeps its role from now on. Returns false if it has
  // resigned, since its successor gets that.
  bool BeginFinalEvaluation();
  bool has_final_model() const;

  // Makes each rank print its stacks to its standard error. Waits briefly after each.
  void PrintStacks() const;

 private:
  uint32_t Word(int index) const;
  bool AnyRankIn(Place place) const;

  const std::shared_ptr<MappedFile> memory_;

  mutable Mutex mutex_;
  uint64_t messages_ ABSL_GUARDED_BY(mutex_) = 0;
  bool waits_ ABSL_GUARDED_BY(mutex_) = true;
  bool has_final_model_ ABSL_GUARDED_BY(mutex_) = false;
  bool has_result_ ABSL_GUARDED_BY(mutex_) = false;
  Role role_ ABSL_GUARDED_BY(mutex_);
  uint64_t request_ ABSL_GUARDED_BY(mutex_) = 0;
  bool resigned_ ABSL_GUARDED_BY(mutex_) = false;  // was asked to, and is not the chief again
};

}  // namespace grapevine::script
