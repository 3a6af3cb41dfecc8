#include "worker/gossip/finish.h"

#include <algorithm>

namespace grapevine::gossip {

void Finish::Begin(const TreePlace& tree, bool follows_views) {
  if (stage_ != Stage::kTraining) return;
  stage_ = Stage::kAsked;
  tree_ = tree;
  follows_views_ = follows_views;
}

void Finish::NoteProgress(Time now) {
  if (stage_ != Stage::kAverages && stage_ != Stage::kAveraged) return;
  exchange_at_ = std::max(exchange_at_, now + AdaptiveTimeout::kMost);
}

bool Finish::Advance(Time now, const Engine& engine, const TreeAverage& average) {
  const Stage before = stage_;
  if (stage_ == Stage::kHolds && awaits_script_ && script_due_ <= now) {
    awaits_script_ = false;
    script_is_late_ = true;
  }
  if (stage_ == Stage::kAsked) {
    stage_ = tree_ == TreePlace() ? Stage::kExchanges : Stage::kHolds;
    script_due_ = now + kScriptTimeout;
  } else if (stage_ == Stage::kHolds && !awaits_script_ && !engine.exchange()) {
    // Does not wait for members that have left since the tree was made.
    if (!engine.HasNeighbour(tree_.above)) tree_.above = 0;
    std::erase_if(tree_.below, [&](MemberId id) { return !engine.HasNeighbour(id); });
    stage_ = tree_ == TreePlace() && !follows_views_ ? Stage::kExchanges : Stage::kAverages;
    missed_before_ = average.counts().missed;
  } else if (stage_ == Stage::kAverages && !average.owes()) {
    stage_ = average.counts().missed > missed_before_ ? Stage::kExchanges : Stage::kAveraged;
    equal_members_ = average.counts().members;
    exchange_at_ = std::max(exchange_at_, now + average.lag() + kNewsTimeout);
  } else if (stage_ == Stage::kAveraged) {
    if (engine.stopped()) exchange_at_ = Time::max();
    if (exchange_at_ <= now) stage_ = Stage::kExchanges;
  }
  return stage_ != before;
}

Time Finish::wake_at() const {
  if (stage_ == Stage::kHolds && awaits_script_) return script_due_;
  return stage_ == Stage::kAveraged ? exchange_at_ : Time::max();
}

}  // namespace grapevine::gossip
