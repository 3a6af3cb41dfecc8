#include "worker/driver/pacer.h"

#include "base/log.h"

namespace grapevine::gossip {

void Pacer::SetIdentity(MemberId member) {
  tree_.SetIdentity(member);
  finish_ = Finish(scripted_);
}

GossipEvent Pacer::SetStarved(Time now, bool on) {
  starved_ = on;
  tree_.SetResting(now, starved_ || resting_);
  return gated() ? GossipEvent(Resting{starved_ || resting_}) : Starved{starved_};
}

GossipEvent Pacer::SetResting(Time now, bool on) {
  resting_ = on;
  return SetStarved(now, starved_);
}

void Pacer::OnProgress(Time now, MemberId peer) {
  // The progress of exchanges must not keep other members waiting for the tree.
  if (finish_.stage() == Finish::Stage::kExchanges) return;
  tree_.OnProgress(now, peer);
  finish_.NoteProgress(now);
}

std::vector<GossipEvent> Pacer::Advance(Time now, uint64_t steps, const Engine& engine) {
  const View& view = engine.view();
  if (by_tree() && view.epoch > 0) tree_.SetPlace(now, view.side, view.tree);
  if (by_tree() && steps > 0) tree_.Begin(now);
  steps_ += steps;
  if (engine.stopped()) tree_.Stop(now);
  std::vector<GossipEvent> events;
  while (finish_.Advance(now, engine, tree_.average())) {
    if (finish_.stage() == Finish::Stage::kHolds) events.emplace_back(ExchangesHeld{true});
    if (finish_.stage() == Finish::Stage::kAverages) BeginLastAverage(now, view.side);
    if (finish_.stage() == Finish::Stage::kExchanges) {
      events.insert(events.end(), {ExchangesHeld{false}, FinishBegun{}});
    }
  }
  if (tree_.average().wake_at() <= now) tree_.OnTime(now);
  gate_.SetNeeded(gated() || engine.ExchangesFirst());
  if (!tree_.average().owes() && !engine.OwesNeighbours()) gate_.Settle(steps_);
  return events;
}

void Pacer::BeginLastAverage(Time now, Side side) {
  if (finish_.script_is_late()) {
    LogWarn(
        "the script has not called finish() after {:.0f} s; starting the final average without its "
        "last steps",
        ToSeconds(Finish::kScriptTimeout));
  }
  if (!by_tree()) {
    // Not resting, so that a call from a neighbour does not begin a pass before the last one.
    tree_.SetResting(now, false);
    tree_.SetPlace(now, side, finish_.tree());
  }
  tree_.BeginLast(now);
  tree_.SetResting(now, true);
}

}  // namespace grapevine::gossip
