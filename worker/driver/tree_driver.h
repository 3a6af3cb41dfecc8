#pragma once

#include <array>
#include <deque>
#include <map>
#include <memory>
#include <vector>

#include "base/clock.h"
#include "worker/gossip/tree_average.h"
#include "worker/gossip/view.h"
#include "worker/store/chunk_pool.h"
#include "worker/store/parameter_store.h"
#include "worker/transport/transport.h"
#include "worker/wire/exchange_policy.h"

namespace grapevine::gossip {

// Does what TreeAverage decides, with the weights in the store and the frames of the transport.
// Borrows both. Lives on the gossip thread.
class TreeDriver {
 public:
  TreeDriver(transport::Transport& transport, store::ParameterStore& store,
             const wire::ExchangePolicy& policy, Duration least_timeout);

  const TreeAverage& average() const { return average_; }

  // See TreeAverage.
  void SetIdentity(MemberId member);
  void SetPlace(Time now, Side side, const TreePlace& place) {
    Do(now, average_.SetPlace(now, side, place));
  }
  void SetResting(Time now, bool on) { Do(now, average_.SetResting(now, on)); }
  void Begin(Time now) { Do(now, average_.Begin(now)); }
  void BeginLast(Time now) { Do(now, average_.BeginLast(now)); }
  void Stop(Time now) { Do(now, average_.Stop(now)); }
  void OnTime(Time now) { Do(now, average_.OnTime(now)); }
  void OnProgress(Time now, MemberId peer) {
    for (const MemberId other : average_.OnProgress(now, peer)) transport_.SendProgress(other);
  }
  void OnLost(Time now, MemberId peer) { Do(now, average_.OnLost(now, peer)); }
  // False if it is not a frame of such an average.
  bool OnFrame(Time now, MemberId peer, const transport::Frame& frame);

 private:
  using Block = std::shared_ptr<store::ChunkPool::Block>;

  // `arrived`: the frame that caused the effects.
  void Do(Time now, const TreeAverage::Effects& effects, const transport::Frame& arrived = {});
  // False if there is no memory for it.
  bool Do(const TreeEffect& effect, const transport::Frame& arrived);
  bool Add(const TreeEffect& effect);
  bool Sum(const TreeEffect& effect);
  void Take(const TreeEffect& effect, const Header& header, const transport::Payload& mean);

  transport::Transport& transport_;
  store::ParameterStore& store_;
  TreeAverage average_;
  store::ChunkPool blocks_;
  std::deque<Block> own_;                                    // snapshots whose mean has not come
  std::map<MemberId, std::deque<transport::Payload>> sums_;  // from members below, not added yet
  std::array<Block, TreeAverage::kWindow> added_;            // by chunk modulo the window
  std::vector<float> doubled_;                               // the mean, as a mix needs it
};

}  // namespace grapevine::gossip
