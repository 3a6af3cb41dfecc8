#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>

#include "absl/status/status.h"
#include "api/topology.pb.h"
#include "worker/assembly/job_parts.h"
#include "worker/control/session.h"

namespace grapevine::worker {

// This member's part in the final evaluation: evaluates slices of the test set with the finalizer's
// weights. If it is not the finalizer itself, it first copies the finalizer's state to a second
// store, which takes as much memory as its own and is kept until the next membership. If the copy
// fails, it answers with the error, and the coordinator lets others evaluate the slice.
//
// Lives on the control thread. Work under way keeps it alive.
class SliceEvaluator : public std::enable_shared_from_this<SliceEvaluator> {
 public:
  using Work = std::function<void(control::Session&)>;

  // `post` runs work on the control thread; it is called from any thread.
  SliceEvaluator(uint64_t member, std::shared_ptr<JobParts> job,
                 std::function<void(const Work&)> post);

  // Answers with Session::OnSliceEvaluated. A request for other weights replaces one that still
  // waits for its copy, whose answer nobody needs any more. REQUIRES: a built-in model.
  void Evaluate(const topology::v1::EvaluateSlice& request);

 private:
  void Copy();
  void OnCopied(const absl::Status& status, control::Session& session);
  void Begin(const topology::v1::EvaluateSlice& request,
             std::shared_ptr<const store::ParameterStore> weights);

  const uint64_t member_;
  const std::shared_ptr<JobParts> job_;
  const std::function<void(const Work&)> post_;
  std::shared_ptr<store::ParameterStore> copy_;  // complete once !copying_
  uint64_t copy_of_ = 0;                         // the id of its Finalize
  bool copying_ = false;
  topology::v1::EvaluateSlice waiting_;  // waits for the copy, while copying_
};

}  // namespace grapevine::worker
