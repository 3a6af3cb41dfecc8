#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "operator/training_job/observed.h"

namespace grapevine::training_job {

// Counts the pods of a job that the cluster took. Most of them disappear soon after, so each is
// counted by its uid when it is first seen to be disrupted. The pods that a new leader finds
// disrupted may be in the job's status already, so it starts with the larger of the two numbers. It
// counts none twice, but misses those that came and went while there was no leader.
// Thread-compatible. Memory: the uids of the disrupted pods that are still there.
class DisruptionTally {
 public:
  // `in_status` is the number in the job's status. The result never decreases.
  int32_t Count(const std::vector<WorkerPod>& pods, int32_t in_status);

 private:
  bool started_ = false;
  int32_t total_ = 0;
  std::set<std::string> counted_;
};

}  // namespace grapevine::training_job
