#pragma once

#include <cmath>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <queue>
#include <random>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "worker/driver/chunk_mixer.h"
#include "worker/gossip/engine.h"
#include "worker/store/parameter_store.h"

namespace grapevine::gossip {

// The production engines and kernels over a simulated network and clock: members with small models,
// links that delay, break and fall silent, gradients and views at any time. One seed gives one run.
//
// After every event it checks what must hold; the first violation is kept in violation().
//
// Thread-compatible.
class GossipWorld {
 public:
  struct Options {
    uint64_t seed = 0;
    size_t members = 2;
    wire::ChunkGrid grid{.elements = 50, .chunk_elements = 4};
    wire::ExchangePolicy policy;
    Duration least_delay = 50us;
    Duration most_delay = 2ms;
    size_t trained = SIZE_MAX;
    float spread = 1;  // of the initial weights
    int threads = 1;   // of each store
    // Null: a HostStore.
    std::function<std::unique_ptr<store::ParameterStore>(MemberId)> make_store;
    // Called when an exchange of a member ends.
    std::function<void(MemberId, const Exchange&)> on_exchange = [](MemberId, const Exchange&) {};
  };

  explicit GossipWorld(const Options& options);

  Time now() const { return now_; }
  size_t size() const { return members_.size(); }
  const Engine& engine(MemberId id) const { return members_.at(id).engine; }
  store::ParameterStore& store(MemberId id) { return *members_.at(id).store; }
  bool alive(MemberId id) const { return members_.at(id).alive; }
  const std::string& violation() const { return violation_; }
  std::mt19937_64& random() { return random_; }

  // Ids are 1..members.
  void Tell(MemberId id, const GossipEvent& event);
  void SetView(MemberId id, Side side, const std::vector<MemberId>& neighbours);
  void SetBipartite(const std::vector<MemberId>& active, const std::vector<MemberId>& passive);
  void ApplyGradient(MemberId id);
  void BreakLink(MemberId a, MemberId b);  // what is on the way is lost, both are told
  void SetSpeed(MemberId a, MemberId b, double bytes_per_second);  // each way; at first infinite
  void Kill(MemberId id);                                          // for good; its links break
  void Freeze(MemberId id, bool frozen);  // silent, but its links hold, and frames wait

  void RunFor(Duration duration);

  // The sum over members and elements of what the initial models and all gradients make up, and of
  // what the models are now. Equal up to rounding unless an exchange was torn or a member died.
  double expected_sum() const;
  double sum() const;
  // The greatest distance between two members' values of one element.
  double Spread() const;
  int64_t Completed() const;  // as the active sides count
  int64_t Torn() const;       // on either side
  int64_t bytes_sent() const { return bytes_sent_; }
  // The longest time from a chunk's snapshot to its mixing, since the last call.
  Duration TakeLongestDelay() { return std::exchange(longest_delay_, {}); }
  std::vector<float> Weights(MemberId id) const;
  // The same sums for each element.
  const std::vector<double>& expected_sums() const { return expected_sums_; }
  std::vector<double> Sums() const;
  // For each element: whether one end of an exchange has mixed it, and the other has not.
  std::vector<bool> MixedAtOneEnd() const;

 private:
  struct Wire {
    Header header;
    std::vector<std::byte> payload;
  };
  struct Member {
    Engine engine;
    std::unique_ptr<store::ParameterStore> store;
    std::unique_ptr<ChunkMixer> mixer;
    std::queue<Time> kept;                           // when the snapshots were taken
    std::vector<std::pair<MemberId, Wire>> waiting;  // while frozen
    Time wake_at = Time::max();
    uint64_t epoch = 0;
    bool alive = true;
    bool frozen = false;
  };
  struct Delivery {
    Time at;
    uint64_t order;
    MemberId from, to;
    uint64_t link_life;
    std::optional<Wire> wire;  // none: the peer is lost
    bool operator>(const Delivery& other) const {
      return std::pair(at, order) > std::pair(other.at, other.order);
    }
  };
  struct Link {
    uint64_t life = 0;              // grows when it breaks
    std::map<MemberId, Time> last;  // to whom: the latest delivery, since a link keeps order
    std::map<MemberId, Time> free;  // to whom: when all that was sent has left
    double bytes_per_second = HUGE_VAL;
  };

  Link& LinkOf(MemberId a, MemberId b) { return links_[std::minmax(a, b)]; }
  void Send(MemberId from, MemberId to, std::optional<Wire> wire);
  void SendFrame(MemberId from, MemberId to, const transport::Frame& frame);
  void Arrive(MemberId from, MemberId to, const Wire& wire);
  void AddAtRandom(Member& member, float most);
  void Deliver(const Delivery& delivery);
  void Step(MemberId id, const GossipEvent& event, const Wire* wire);
  void Mix(MemberId id, const Effect& effect, const Wire& wire);
  void Check(MemberId id);
  void Fail(const std::string& what);

  const Options options_;
  std::mt19937_64 random_;
  Time now_{};
  uint64_t order_ = 0;
  std::map<MemberId, Member> members_;
  std::map<std::pair<MemberId, MemberId>, Link> links_;
  std::priority_queue<Delivery, std::vector<Delivery>, std::greater<>> deliveries_;
  std::vector<double> expected_sums_;
  int64_t bytes_sent_ = 0;
  Duration longest_delay_{};
  // Who has mixed how many chunks of which exchange.
  std::map<std::pair<MemberId, uint64_t>, std::map<MemberId, uint32_t>> mixed_;
  // By exchange and offset: the elements of chunks that only one end has mixed so far.
  std::map<std::tuple<MemberId, uint64_t, size_t>, size_t> at_one_end_;
  std::string violation_;
};

}  // namespace grapevine::gossip
