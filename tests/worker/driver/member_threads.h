#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <random>
#include <string>
#include <vector>

#include "fmt/format.h"
#include "tests/eventually.h"
#include "tests/simulation/in_process_transport.h"
#include "worker/driver/driver.h"
#include "worker/links/host_link.h"
#include "worker/store/host_store.h"
#include "worker/wire/chunk_grid.h"

namespace grapevine::gossip {

inline Time RealNow() { return std::chrono::steady_clock::now(); }

// A member as a worker has one: a store and a gossip thread. Members of a test find each other on
// one switch. A machine that stands still for a while tears none of their exchanges.
struct MemberThread {
  MemberThread(transport::Switch& network, MemberId id, const wire::ChunkGrid& grid,
               const wire::ExchangePolicy& policy = {.transport = api::Transport::kGrpc},
               Duration least_timeout = 60s)
      : id(id),
        transport(network, fmt::format("member-{}", id)),
        store(grid.elements, grid.chunk_elements),
        driver({.seed = id, .policy = policy, .least_timeout = least_timeout}, transport, store,
               link_maker, clock) {
    driver.SetIdentity({.job_uid = "job", .member = id, .layout_hash = 1});
  }

  Neighbour as_neighbour() const { return {.member = id, .address = transport.address()}; }

  std::vector<float> Weights() const {
    std::vector<float> weights(store.elements());
    store.Read(weights);
    return weights;
  }

  MemberId id;
  RealClock clock;
  transport::InProcessTransport transport;
  store::HostStore store;
  links::HostLinkMaker link_maker{store};
  Driver driver;
};

using Members = std::vector<std::unique_ptr<MemberThread>>;

inline Members Make(transport::Switch& network, size_t count, const wire::ChunkGrid& grid,
                    const wire::ExchangePolicy& policy = {.transport = api::Transport::kGrpc}) {
  Members members;
  for (MemberId id = 1; id <= count; ++id) {
    members.push_back(std::make_unique<MemberThread>(network, id, grid, policy));
  }
  return members;
}

inline void Fill(MemberThread& member, uint64_t seed) {
  std::mt19937 random(static_cast<uint32_t>(seed));
  std::uniform_real_distribution<float> uniform(-1, 1);
  for (uint32_t c = 0; c < member.store.chunks(); ++c) {
    std::vector<float> weights(member.store.ChunkElements(c)), momentum(weights.size());
    for (float& w : weights) w = uniform(random);
    for (float& m : momentum) m = uniform(random);
    member.store.LoadWeights(c, weights);
    member.store.LoadMomentum(c, momentum);
  }
}

inline std::vector<float> Momentum(const MemberThread& member) {
  std::vector<float> all;
  for (uint32_t c = 0; c < member.store.chunks(); ++c) {
    std::vector<float> chunk(member.store.ChunkElements(c));
    member.store.SnapshotMomentum(c, chunk);
    all.insert(all.end(), chunk.begin(), chunk.end());
  }
  return all;
}

inline void StartAll(Members& members) {
  for (auto& member : members) member->driver.Start();
}

inline void StopAll(Members& members) {
  for (auto& member : members) member->driver.Stop(RealNow() + 10s);
}

// The first half of `members` is active, the rest passive, each a neighbour of all on the other
// side.
inline void JoinCompletely(Members& members, uint64_t epoch) {
  const size_t active = members.size() / 2;
  for (size_t i = 0; i < members.size(); ++i) {
    View view{
        .epoch = epoch, .side = i < active ? Side::kActive : Side::kPassive, .neighbours = {}};
    for (size_t j = 0; j < members.size(); ++j) {
      if ((i < active) != (j < active)) view.neighbours.push_back(members[j]->as_neighbour());
    }
    members[i]->driver.SetView(std::move(view));
  }
}

}  // namespace grapevine::gossip
