#pragma once

#include <compare>
#include <cstdint>
#include <string>

#include "api/worker_health.h"

namespace grapevine::coordinator {

struct JobKey {
  std::string name_space;
  std::string name;

  auto operator<=>(const JobKey&) const = default;
};

struct JobConfig {
  std::string uid;
  std::string spec_json;  // the part that workers see, as in Assign
  int32_t replicas = 0;   // of all groups together
  // The job runs a script: the next two come from the first worker's Built instead.
  bool scripted = false;
  int64_t batch_size = 0;         // of one member
  int64_t data_epochs = 0;        // of the whole job
  bool averages_at_once = false;  // after each step, over a tree of all members
  bool has_centre = false;        // the lowest member id does not train, if there are others
  double guessing_loss = 0;  // from this loss up, members learned nothing; 0 or infinity: unknown
  api::FailurePolicy failure_policy;
  std::string checkpoint_folder;  // of this job, with a final slash; empty if it keeps none
  std::string curves_folder;      // empty if it keeps no checkpoints
  std::string first_weights;      // see api::TrainingJobSpec
  bool self_contained = false;    // each checkpoint has a script's frozen tensors itself
  int32_t world_size = 1;         // see api::WorldSizeOf
  bool even_shares = false;       // however long members wait for each other
};

}  // namespace grapevine::coordinator
