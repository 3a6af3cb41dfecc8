#pragma once

#include <cstdint>

#include "worker/gossip/engine.h"
#include "worker/gossip/tree_average.h"

namespace grapevine::gossip {

// Decides how models become equal at the end of a job. All are averaged once over a tree. Without
// one, or if that fails, exchanges make them equal. Pure. Thread-compatible.
class Finish {
 public:
  // How long the coordinator may take to learn that all models are equal, once the last member has
  // the mean. Then exchanges begin.
  static constexpr Duration kNewsTimeout = 2s;
  // How long the average waits for a script's last step. The coordinator waits twice as long.
  static constexpr Duration kScriptTimeout = 15s;

  enum class Stage : uint8_t {
    kTraining,
    kAsked,      // Begin was called
    kHolds,      // no new exchange; the one under way may end, and so may a script's steps
    kAverages,   // all members at once
    kAveraged,   // the coordinator will soon learn that
    kExchanges,  // the average was missed, or is not enough for the coordinator
  };

  // `scripted`: steps may reach the store after Begin, until NoteLastStep.
  explicit Finish(bool scripted = false) : awaits_script_(scripted) {}

  // `follows_views`: the average has its tree from the views, since one is made after each step.
  void Begin(const TreePlace& tree, bool follows_views);
  // The script's last step is in the store. May come before Begin.
  void NoteLastStep() { awaits_script_ = false; }
  // See Transport::TakeProgress: the mean may still be on its way to other members.
  void NoteProgress(Time now);
  // Enters the next stage if it is due, and then returns true. The caller does what the stage says.
  bool Advance(Time now, const Engine& engine, const TreeAverage& average);

  Stage stage() const { return stage_; }
  const TreePlace& tree() const { return tree_; }
  Time wake_at() const;
  // Whether the average has stopped waiting for the script's last step.
  bool script_is_late() const { return script_is_late_; }
  // Members whose models are equal since Begin; 0 if that is not known.
  uint32_t equal_members() const { return stage_ == Stage::kAveraged ? equal_members_ : 0; }

 private:
  Stage stage_ = Stage::kTraining;
  TreePlace tree_;
  bool follows_views_ = false;
  bool awaits_script_;
  bool script_is_late_ = false;
  Time script_due_;
  int64_t missed_before_ = 0;  // averages, when the last one began
  uint32_t equal_members_ = 0;
  Time exchange_at_;
};

}  // namespace grapevine::gossip
