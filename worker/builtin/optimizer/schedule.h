#pragma once

#include <cstdint>
#include <utility>
#include <vector>

namespace grapevine::optimizer {

// The rate is multiplied by members^power. The power moves from `without` to `with_exchanges` as
// exchanges per step go from 0 to 1.
struct Scaling {
  double with_exchanges = 1;  // at least one in each step
  double without = 1;

  static const Scaling kLinear, kByExchanges, kInStar, kSqrtInStar, kSqrt, kNone;
  bool operator==(const Scaling&) const = default;
};
inline constexpr Scaling Scaling::kLinear{1, 1};
inline constexpr Scaling Scaling::kByExchanges{1, 0.5};
inline constexpr Scaling Scaling::kInStar{1, 0};
inline constexpr Scaling Scaling::kSqrtInStar{0.5, 0};
inline constexpr Scaling Scaling::kSqrt{0.5, 0.5};
inline constexpr Scaling Scaling::kNone{0, 0};

struct ScheduleOptions {
  double learning_rate = 0;  // for the batch of one member
  Scaling scaling = Scaling::kLinear;
  double warmup_epochs = 0;        // may be a fraction; 0 for none
  std::vector<double> milestones;  // epochs, ascending
  double factor = 0.1;
};

// The learning rate as a function of where the job is:
//
//   learning_rate · scaling(members followed) · warm-up · factor^(milestones passed)
//
// A member's gradient moves the mean of all models by only 1/members of itself, so with Linear the
// rate matches synchronous SGD with the global batch (Goyal et al. 2017, arXiv 1706.02677, §2.1).
// That works while the loss is smooth enough for so large a batch; beyond it, use Sqrt (Krizhevsky
// 2014, arXiv 1404.5997) or None. The configured warm-up rises linearly from a tenth to 1.
//
// A member that makes several steps between two exchanges is averaged less, so a high rate harms it
// more. ByExchanges counts the exchanges of recent steps: how many there are depends on model,
// machine and network.
//
// "Members followed" starts at 1 and then follows the roster's size, but takes at least
// kStepsToDouble of the member's own steps to double. This is Goyal's gradual warm-up (§2.2) for
// any roster. It counts own steps, since an epoch has only a few where many members share it. A
// roster that shrinks is followed at once: without the others to average with, the rate is too
// high.
//
// Thread-compatible.
class Schedule {
 public:
  static constexpr double kStepsToDouble = 50;

  explicit Schedule(ScheduleOptions options) : options_(std::move(options)) {}

  // The rate of the next step; call it once for each. `epochs`: passes over the data by all
  // members together. It may stand still or go back (a checkpoint was restored). members >= 1.
  // `exchanges`: those that this member has made so far.
  double NextRate(double epochs, int members, uint64_t exchanges);

 private:
  double Scaled() const;

  const ScheduleOptions options_;
  double followed_ = 1;
  uint64_t exchanges_ = 0;
  double steps_ = 0;               // how many recent steps are remembered
  double exchanges_per_step_ = 0;  // in those steps, 1 at most
};

}  // namespace grapevine::optimizer
