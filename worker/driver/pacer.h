#pragma once

#include <algorithm>
#include <vector>

#include "worker/driver/gate.h"
#include "worker/driver/tree_driver.h"
#include "worker/gossip/finish.h"

namespace grapevine::gossip {

// Says who waits for whom. After a step the trainer waits at the gate:
//
//   kFree        for one exchange, if exchanges are short (Engine::ExchangesFirst)
//   kNeighbours  for an exchange with each neighbour (Round)
//   kEveryone    for the average of all members (TreeAverage)
//
// Nobody waits for a trainer that has no lease (it is starved), or that is paused or evaluates (it
// rests). At the end of any job members wait for one last average (Finish).
//
// Methods return what the engine has to be told. Lives on the gossip thread, except for the gate.
class Pacer {
 public:
  // `scripted`: see Finish.
  Pacer(wire::Pace pace, bool scripted, TreeDriver& tree)
      : pace_(pace), scripted_(scripted), tree_(tree), finish_(scripted) {
    gate_.SetNeeded(gated());
  }

  Gate& gate() { return gate_; }
  const Finish& finish() const { return finish_; }

  void SetIdentity(MemberId member);
  GossipEvent SetStarved(Time now, bool on);
  GossipEvent SetResting(Time now, bool on);
  void BeginFinish(const TreePlace& tree) { finish_.Begin(tree, by_tree()); }
  void OnProgress(Time now, MemberId peer);  // see Transport::TakeProgress
  void NoteLastStep() { finish_.NoteLastStep(); }

  // `steps`: how many the trainer has made since the last call; the engine knows of them.
  std::vector<GossipEvent> Advance(Time now, uint64_t steps, const Engine& engine);
  // When to call Advance if nothing happens before.
  Time wake_at() const { return std::min(tree_.average().wake_at(), finish_.wake_at()); }

 private:
  bool gated() const { return pace_ != wire::Pace::kFree; }
  bool by_tree() const { return pace_ == wire::Pace::kEveryone; }
  void BeginLastAverage(Time now, Side side);

  const wire::Pace pace_;
  const bool scripted_;
  TreeDriver& tree_;
  Gate gate_;
  Finish finish_;
  uint64_t steps_ = 0;
  bool starved_ = false;
  bool resting_ = true;
};

}  // namespace grapevine::gossip
