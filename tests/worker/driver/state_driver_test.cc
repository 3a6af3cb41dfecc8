#include <atomic>
#include <cmath>

#include "gtest/gtest.h"
#include "tests/worker/driver/member_threads.h"

namespace grapevine::gossip {
namespace {

TEST(StateDriver, AJoinerCopiesWeightsAndMomentumFromTheNextDonorThatServes) {
  transport::Switch network;
  const wire::ChunkGrid grid{.elements = 10'000, .chunk_elements = 512};
  Members members = Make(network, 3, grid);
  Fill(*members[0], 1);
  StartAll(members);
  // A donor is a member of the roster: it has a name, by which it can be dialled, and a view.
  for (size_t i : {0, 1}) {
    members[i]->driver.SetView({.epoch = 1, .side = Side::kPassive, .neighbours = {}});
    ASSERT_TRUE(Eventually([&] { return members[i]->driver.counts().view_epoch == 1; }));
  }
  std::atomic<int> done = 0;
  absl::Status status;
  // The first is not there, the second is not who it is taken for.
  members[2]->driver.CopyState({{.member = 9, .address = "nowhere"},
                                {.member = 8, .address = members[1]->transport.address()},
                                members[0]->as_neighbour()},
                               members[2]->store, [&](const absl::Status& s) {
                                 status = s;
                                 ++done;
                               });
  ASSERT_TRUE(Eventually([&] { return done == 1; }));
  EXPECT_TRUE(status.ok()) << status;
  EXPECT_EQ(members[2]->Weights(), members[0]->Weights());
  EXPECT_EQ(Momentum(*members[2]), Momentum(*members[0]));

  members[2]->driver.CopyState({{.member = 9, .address = "nowhere"}}, members[2]->store,
                               [&](const absl::Status& s) {
                                 status = s;
                                 ++done;
                               });
  ASSERT_TRUE(Eventually([&] { return done == 2; }));
  EXPECT_EQ(status.code(), absl::StatusCode::kUnavailable);
  StopAll(members);
}

TEST(StateDriver, ACopyIntoAnotherStoreLeavesTheOwnOneAsItIs) {
  transport::Switch network;
  const wire::ChunkGrid grid{.elements = 10'000, .chunk_elements = 512};
  Members members = Make(network, 2, grid);
  Fill(*members[0], 1);
  Fill(*members[1], 2);
  const auto own = members[1]->Weights();
  StartAll(members);
  members[0]->driver.SetView({.epoch = 1, .side = Side::kPassive, .neighbours = {}});
  ASSERT_TRUE(Eventually([&] { return members[0]->driver.counts().view_epoch == 1; }));
  store::HostStore copy(grid.elements, grid.chunk_elements);
  std::atomic<bool> done = false;
  members[1]->driver.CopyState({members[0]->as_neighbour()}, copy, [&](const absl::Status& s) {
    EXPECT_TRUE(s.ok()) << s;
    done = true;
  });
  ASSERT_TRUE(Eventually([&] { return done.load(); }));
  std::vector<float> copied(grid.elements);
  copy.Read(copied);
  EXPECT_EQ(copied, members[0]->Weights());
  EXPECT_EQ(members[1]->Weights(), own);
  StopAll(members);
}

TEST(StateDriver, WeightsThatTheJoinerHasAreNotSent) {
  for (const bool last_differs : {false, true}) {
    transport::Switch network;
    Members members = Make(network, 2, {.elements = 100'000, .chunk_elements = 10'000});
    Fill(*members[0], 1);
    std::vector<float> own = members[0]->Weights();
    if (last_differs) own.back() = std::nextafter(own.back(), 2.0f);
    members[1]->store.Load(own);
    StartAll(members);
    members[0]->driver.SetView({.epoch = 1, .side = Side::kPassive, .neighbours = {}});
    ASSERT_TRUE(Eventually([&] { return members[0]->driver.counts().view_epoch == 1; }));
    std::atomic<bool> done = false;
    members[1]->driver.CopyState({members[0]->as_neighbour()}, members[1]->store,
                                 [&](const absl::Status& s) {
                                   EXPECT_TRUE(s.ok()) << s;
                                   done = true;
                                 });
    ASSERT_TRUE(Eventually([&] { return done.load(); }));
    EXPECT_EQ(members[1]->Weights(), members[0]->Weights());
    EXPECT_EQ(Momentum(*members[1]), Momentum(*members[0]));
    EXPECT_EQ(members[0]->transport.traffic().bytes_sent / 40'000, last_differs ? 11 : 10)
        << "chunks, of which the momentum has 10";
    StopAll(members);
  }
}

TEST(StateDriver, AfterACopyTheStreamsToDonorsCloseExceptToNeighbours) {
  for (bool neighbour : {false, true}) {
    transport::Switch network;
    MemberThread member(network, 1, {.elements = 100, .chunk_elements = 10});
    member.driver.Start();
    transport::InProcessTransport donor(network, "donor");
    donor.SetIdentity({.job_uid = "job", .member = 2, .layout_hash = 1});
    const auto next = [&donor] {
      std::vector<transport::Event> events;
      const Time deadline = RealNow() + 60s;
      while (events.empty() && RealNow() < deadline) donor.Poll(deadline, events);
      return events.empty() ? transport::Event{} : events.front();
    };
    View view{.epoch = 1, .side = Side::kPassive, .neighbours = {}};
    if (neighbour) view.neighbours = {{.member = 2, .address = donor.address()}};
    member.driver.SetView(view);
    std::atomic<bool> done = false;
    member.driver.CopyState({{.member = 2, .address = donor.address()}}, member.store,
                            [&](const absl::Status&) { done = true; });
    const transport::Event asked = next();
    ASSERT_EQ(asked.frame.header.kind, Kind::kStateOpen);
    // No answer to that: it is given up.
    donor.Send(1, {.header = {.kind = Kind::kStateChunk, .exchange = asked.frame.header.exchange},
                   .payload = {}});
    ASSERT_EQ(next().frame.header.kind, Kind::kStateClose);
    ASSERT_TRUE(Eventually([&] { return done.load(); }));
    donor.Send(1, {.header = {.kind = Kind::kOffer, .exchange = {.active = 2, .counter = 2}},
                   .payload = {}});
    const transport::Event answer = next();
    EXPECT_EQ(answer.kind,
              neighbour ? transport::Event::Kind::kFrame : transport::Event::Kind::kPeerLost);
    member.driver.Stop(RealNow());
  }
}

constexpr std::byte kNotFinite{0xff};

// A member whose script has these frozen tensors, and a state of one byte.
struct ScriptMember {
  ScriptMember(transport::Switch& network, MemberId id, const Digests& frozen)
      : transport(network, fmt::format("member-{}", id)),
        driver({.on_transfer =
                    [this](uint64_t done, uint64_t bytes) {
                      if (bytes > 0) received.push_back(done);
                    },
                .script = ScriptState{.frozen = [frozen] { return frozen; },
                                      .read =
                                          [this](const Digests& has, bool) {
                                            joiner_has = has;
                                            return SharedBytes{.bytes = std::span(state).first(1)};
                                          },
                                      .read_carry =
                                          [this](uint64_t publication) {
                                            state[0] = static_cast<std::byte>(publication);
                                            return SharedBytes{.bytes = state};
                                          },
                                      .allocate = [this](size_t) { return std::span(state); },
                                      .check =
                                          [](std::span<const std::byte> got) {
                                            return got.size() == 1 && got[0] != kNotFinite
                                                       ? absl::OkStatus()
                                                       : absl::DataLossError("not finite");
                                          },
                                      .take = [this] { ++taken; }}},
               transport, store, link_maker, clock) {
    driver.SetIdentity({.job_uid = "job", .member = id, .layout_hash = 1});
    driver.SetView({.epoch = 1, .side = Side::kPassive, .neighbours = {}});
    driver.Start();
  }

  std::vector<std::byte> state{std::byte{0}};
  std::optional<Digests> joiner_has;
  std::vector<uint64_t> received;
  int taken = 0;
  RealClock clock;
  transport::InProcessTransport transport;
  store::HostStore store{20, 10};
  links::HostLinkMaker link_maker{store};
  Driver driver;
};

TEST(StateDriver, TheDonorLearnsWhichFrozenTensorsTheJoinerHas) {
  for (const Digests& has : {Digests{}, Digests{7, 8}}) {
    transport::Switch network;
    ScriptMember donor(network, 1, {7}), joiner(network, 2, has);
    ASSERT_TRUE(Eventually([&] { return donor.driver.counts().view_epoch == 1; }));
    std::atomic<bool> copied = false;
    joiner.driver.CopyState({{.member = 1, .address = donor.transport.address()}}, joiner.store,
                            [&](const absl::Status& status) { copied = status.ok(); });
    ASSERT_TRUE(Eventually([&] { return copied.load(); }));
    donor.driver.Stop(RealNow());
    joiner.driver.Stop(RealNow());
    EXPECT_EQ(donor.joiner_has, has);
    EXPECT_EQ(donor.driver.counts().rejected + joiner.driver.counts().rejected, 0);
    EXPECT_EQ(joiner.received, (std::vector<uint64_t>{0, 40, 80, 81}));
  }
}

TEST(StateDriver, TheChiefsCarryIsCopiedWithoutWeightsAndGivesWayToAStateTransfer) {
  transport::Switch network;
  ScriptMember chief(network, 1, {}), other(network, 2, {7});
  const Neighbour peer{.member = 1, .address = chief.transport.address()};
  ASSERT_TRUE(Eventually([&] { return chief.driver.counts().view_epoch == 1; }));
  std::atomic<bool> copied = false;
  other.driver.CopyCarry(peer, 5, [&](const absl::Status& status) { copied = status.ok(); });
  ASSERT_TRUE(Eventually([&] { return copied.exchange(false); }));
  EXPECT_EQ(other.state[0], std::byte{5});
  EXPECT_EQ(other.taken, 0);
  EXPECT_EQ(chief.transport.traffic().bytes_sent,
            static_cast<int64_t>(wire::kMostHeaderBytes + wire::kLeastHeaderBytes + 1));

  transport::InProcessTransport silent(network, "silent");
  silent.SetIdentity({.job_uid = "job", .member = 3, .layout_hash = 1});
  other.driver.CopyCarry({.member = 3, .address = silent.address()}, 9, [](const absl::Status&) {});
  other.driver.CopyCarry(peer, 5, [&](const absl::Status& status) { copied = status.ok(); });
  ASSERT_TRUE(Eventually([&] { return copied.exchange(false); })) << "the lower number goes first";

  absl::Status ended;
  other.driver.CopyCarry({.member = 3, .address = silent.address()}, 6,
                         [&](const absl::Status& status) { ended = status; });
  other.driver.CopyState({peer}, other.store,
                         [&](const absl::Status& status) { copied = status.ok(); });
  ASSERT_TRUE(Eventually([&] { return copied.load(); }));
  chief.driver.Stop(RealNow());
  other.driver.Stop(RealNow());
  EXPECT_FALSE(ended.ok());
  EXPECT_EQ(other.taken, 1);
}

TEST(StateDriver, AScriptsStateThatFailsTheCheckIsReplacedByThatOfTheNextDonor) {
  transport::Switch network;
  ScriptMember bad(network, 1, {}), good(network, 2, {}), joiner(network, 3, {});
  bad.state[0] = kNotFinite;
  good.state[0] = std::byte{7};
  ASSERT_TRUE(Eventually(
      [&] { return bad.driver.counts().view_epoch == 1 && good.driver.counts().view_epoch == 1; }));
  std::atomic<bool> copied = false;
  joiner.driver.CopyState({{.member = 1, .address = bad.transport.address()},
                           {.member = 2, .address = good.transport.address()}},
                          joiner.store, [&](const absl::Status& status) { copied = status.ok(); });
  ASSERT_TRUE(Eventually([&] { return copied.load(); }));
  for (ScriptMember* each : {&bad, &good, &joiner}) each->driver.Stop(RealNow());
  EXPECT_TRUE(bad.joiner_has.has_value());
  EXPECT_EQ(joiner.state, good.state);
}

TEST(StateDriver, ADonorDoesNotSendMomentumThatIsNotFinite) {
  transport::Switch network;
  Members members = Make(network, 3, {.elements = 100, .chunk_elements = 10});
  Fill(*members[0], 1);
  Fill(*members[1], 2);
  members[0]->store.LoadMomentum(3, std::vector<float>(10, INFINITY));
  StartAll(members);
  for (size_t i : {0, 1}) {
    members[i]->driver.SetView({.epoch = 1, .side = Side::kPassive, .neighbours = {}});
    ASSERT_TRUE(Eventually([&] { return members[i]->driver.counts().view_epoch == 1; }));
  }
  std::atomic<bool> copied = false;
  members[2]->driver.CopyState({members[0]->as_neighbour(), members[1]->as_neighbour()},
                               members[2]->store,
                               [&](const absl::Status& status) { copied = status.ok(); });
  ASSERT_TRUE(Eventually([&] { return copied.load(); }));
  StopAll(members);
  EXPECT_EQ(members[2]->Weights(), members[1]->Weights());
  EXPECT_EQ(Momentum(*members[2]), Momentum(*members[1]));
  EXPECT_EQ(members[2]->driver.counts().rejected, 0);
}

TEST(StateDriver, StoppingEndsACopyUnderWay) {
  transport::Switch network;
  Members members = Make(network, 2, {.elements = 100, .chunk_elements = 10});
  members[0]->driver.Start();  // the donor's thread never runs
  std::atomic<bool> done = false;
  members[0]->driver.CopyState({members[1]->as_neighbour()}, members[0]->store,
                               [&](const absl::Status& s) {
                                 EXPECT_FALSE(s.ok());
                                 done = true;
                               });
  members[0]->driver.Stop(RealNow());
  EXPECT_TRUE(done);
}

}  // namespace
}  // namespace grapevine::gossip
