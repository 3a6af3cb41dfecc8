#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>

#include "api/member.h"

namespace grapevine::coordinator {

using api::MemberId;

// Evaluates a job's final weights on several members. The test set is cut into slices, and each
// member takes one at a time until none is left. So a fast member takes more slices than a slow one
// or one that is still copying the weights.
//
// Guarantees: all slices use the same model, which is the finalizer's weights with its re-estimated
// normalisation statistics. Each sample counts once. As long as the finalizer lives, sharing hardly
// ever takes longer than if it evaluated everything itself: once no slice is free, the finalizer
// also evaluates the slices that others still work on, and the first answer counts. So a peer that
// is lost, slow or hangs costs only the time of its slice. If the finalizer is lost, nobody has the
// weights, and another member starts over.
//
// Pure. Thread-compatible. A step costs O(slices).
class FinalEvaluation {
 public:
  struct Slice {
    int64_t first = 0;
    int64_t end = 0;  // exclusive
    friend bool operator==(const Slice&, const Slice&) = default;
  };

  // `members` take part. REQUIRES: they include the finalizer, and samples >= 1.
  FinalEvaluation(MemberId finalizer, int64_t samples, const std::set<MemberId>& members);

  // The slice that `member` is to evaluate next. Returns nullopt if it has not answered the last
  // one, takes no part, or no slice is left for it.
  std::optional<Slice> Take(MemberId member);

  // Records the result of the slice that `member` took. Returns false if it took none.
  bool Answer(MemberId member, double loss_sum, int64_t correct);

  // `member` is gone or cannot evaluate: its slice is free again, and it gets no more.
  void Remove(MemberId member);

  MemberId finalizer() const { return finalizer_; }
  const std::set<MemberId>& members() const { return members_; }

  bool finished() const { return evaluated_ == samples_; }
  int64_t samples() const { return samples_; }
  // REQUIRES: finished().
  double loss() const { return loss_ / static_cast<double>(samples_); }
  double accuracy() const { return static_cast<double>(correct_) / static_cast<double>(samples_); }

  // Enough that slow and fast members finish together, and few enough that the requests cost
  // little.
  static constexpr int64_t kSlicesPerMember = 4;
  static constexpr int64_t kLeastSlice = 64;  // samples: a few batches

 private:
  const MemberId finalizer_;
  const int64_t samples_;
  std::set<MemberId> members_;
  std::deque<Slice> free_;
  std::map<MemberId, Slice> taken_;  // the finalizer may repeat another member's slice
  std::set<int64_t> done_;           // the first sample of each slice
  int64_t evaluated_ = 0;            // samples
  double loss_ = 0;
  int64_t correct_ = 0;
};

}  // namespace grapevine::coordinator
