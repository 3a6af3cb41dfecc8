#include <atomic>
#include <cmath>
#include <limits>
#include <memory>
#include <thread>
#include <utility>
#include <vector>

#include "gmock/gmock.h"
#include "tests/conformance/compute_conformance.h"
#include "tests/conformance/imitated_gpu.h"
#include "tests/eventually.h"
#include "tests/reference_backend/reference_backend.h"
#include "tests/short_tests.h"
#include "tests/simulation/in_process_transport.h"
#include "tests/worker/store/mix.h"
#include "worker/builtin/train/cuda/cuda_compute.h"
#include "worker/driver/driver.h"
#include "worker/links/host_link.h"
#include "worker/store/host_store.h"

namespace grapevine::train {
namespace {

using backend::cuda::Device;
using backend::cuda::GroupImitated;
using backend::cuda::ImitatedGpu;
using backend::cuda::LinksOfGpu;
using backend::cuda::OpenDevice;
using backend::cuda::Precision;

std::unique_ptr<Compute> On(std::vector<OpenDevice> gpus,
                            Precision precision = Precision::kFloat32) {
  return cuda::MakeCompute(
      {.name = "imitated GPU", .open = std::move(gpus), .group = GroupImitated}, precision);
}

std::unique_ptr<Device> OpenImitated() { return std::make_unique<ImitatedGpu>(); }

std::unique_ptr<Compute> OnImitatedGpu(Precision precision) {
  return On({OpenImitated}, precision);
}

const ComputeCase kHost{.name = "Host",
                        .make = [] { return MakeHostCompute(backend::reference::MakeBackend()); }};
const ComputeCase kCudaFloat32{.name = "CudaFloat32",
                               .make = [] { return OnImitatedGpu(Precision::kFloat32); }};
// Coarse rounding moves values across the kinks of max(0, ·): see backend_conformance.h.
const ComputeCase kCudaBFloat16{.name = "CudaBFloat16",
                                .make = [] { return OnImitatedGpu(Precision::kBFloat16); },
                                .tolerance = 0.15};

// Of batches of 6 samples; of those of 3 and 4 one GPU has nothing or less to do.
const ComputeCase kTwoGpus{.name = "CudaTwoGpus",
                           .make = [] { return On({OpenImitated, OpenImitated}); }};

INSTANTIATE_TEST_SUITE_P(All, ComputeConformance,
                         testing::Values(kHost, kCudaFloat32, kCudaBFloat16, kTwoGpus),
                         NameOfCompute);

struct Counts {
  int allocations = 0, launches = 0, urgent_devices = 0;
};
class CountingGpu final : public ImitatedGpu {
 public:
  explicit CountingGpu(Counts* counts) : counts_(counts) {}
  void* Allocate(size_t bytes) override {
    ++counts_->allocations;
    return ImitatedGpu::Allocate(bytes);
  }
  void GoFirst() override {
    EXPECT_FALSE(has_work_);
    ++counts_->urgent_devices;
  }

 private:
  void Run(Work work) override {
    has_work_ = true;
    ++counts_->launches;
    ImitatedGpu::Run(std::move(work));
  }

  Counts* const counts_;
  bool has_work_ = false;
};

// Many small kernels, each of which would wait for a large one of a step.
TEST(CudaComputeTest, ExchangesGoBeforeSteps) {
  Counts counts;
  const auto compute = On({[&] { return std::make_unique<CountingGpu>(&counts); }});
  const nn::ModelOptions options{
      .name = "mlp", .channels = 1, .height = 8, .width = 8, .classes = 2, .batch_size = 4};
  const auto model = nn::MakeModel(options, compute->backend());
  ASSERT_TRUE(model.ok()) << model.status();
  EXPECT_EQ(counts.urgent_devices, 0);
  const auto store = compute->MakeStore((*model)->layout().size, 1000);
  ASSERT_TRUE(store.ok()) << store.status();
  EXPECT_EQ(counts.urgent_devices, 1);
  const auto learner = compute->MakeLearner({}, **model, **store);
  ASSERT_TRUE(learner.ok()) << learner.status();
  EXPECT_EQ(counts.urgent_devices, 1);
}

// A recorded step keeps addresses: nothing may move because an evaluation needs more than a step.
TEST(CudaComputeTest, NothingIsAllocatedOnceAllIsMade) {
  if (ShortTests()) GTEST_SKIP() << "takes a minute under a sanitizer, which has nothing to see";
  Counts counts;
  const auto compute = On({[&] { return std::make_unique<CountingGpu>(&counts); }});
  const nn::ModelOptions options{
      .name = "mlp", .channels = 3, .height = 8, .width = 8, .classes = 2, .batch_size = 6000};
  const auto model = nn::MakeModel(options, compute->backend());
  ASSERT_TRUE(model.ok()) << model.status();
  const auto store = compute->MakeStore((*model)->layout().size, 100'000);
  ASSERT_TRUE(store.ok()) << store.status();
  const auto learner = compute->MakeLearner({}, **model, **store);
  ASSERT_TRUE(learner.ok()) << learner.status();
  const int before = counts.allocations;
  const std::vector<float> images(size_t{6000} * 3 * 8 * 8);
  const std::vector<float> weights((*store)->elements());
  const std::vector<int32_t> labels(6000);
  (*model)->LoadWeights(weights);
  (*model)->Evaluate({.images = images, .labels = labels});
  EXPECT_EQ(counts.allocations, before);
}

// A small model's step takes as long as its launches do.
TEST(CudaComputeTest, AStepTakesFewLaunches) {
  Counts counts;
  const int batch = ShortTests() ? 16 : 128;
  const auto compute =
      On({[&] { return std::make_unique<CountingGpu>(&counts); }}, Precision::kBFloat16);
  const nn::ModelOptions options{.name = "resnet20",
                                 .channels = 3,
                                 .height = 8,
                                 .width = 8,
                                 .classes = 10,
                                 .batch_size = batch};
  const auto model = nn::MakeModel(options, compute->backend());
  ASSERT_TRUE(model.ok()) << model.status();
  const auto store = compute->MakeStore((*model)->layout().size, 100'000);
  const auto learner = compute->MakeLearner({}, **model, **store);
  ASSERT_TRUE(learner.ok()) << learner.status();
  const std::vector<float> images(size_t{1} * batch * 3 * 8 * 8);
  const std::vector<int32_t> labels(batch);
  const int before = counts.launches;
  (*learner)->Step({.images = images, .labels = labels}, {}, 0.1);
  EXPECT_LE(counts.launches - before, 200);
}

// A GPU whose memory no other one reaches.
class LonelyGpu : public ImitatedGpu {
 public:
  using ImitatedGpu::ImitatedGpu;
  void* Reach(const std::string&) override { return nullptr; }
};

template <typename Gpu = LonelyGpu, typename... More>
std::unique_ptr<Compute> OnLonelyGpu(More... more) {
  return On({[links = std::make_shared<LinksOfGpu>(), more...] {
    return std::make_unique<Gpu>(size_t{1} << 30, links, more...);
  }});
}

// A member on a GPU, with its gossip thread.
struct GpuMember {
  GpuMember(transport::Switch& network, gossip::MemberId id, size_t elements, float value,
            const wire::ExchangePolicy& policy = {},
            std::unique_ptr<Compute> gpu = On({OpenImitated}))
      : transport(network, std::to_string(id)),
        compute(std::move(gpu)),
        store(*compute->MakeStore(elements, elements / 3 + 1)),
        link_maker(compute->MakeLinkMaker(*store)),
        driver({.seed = id, .policy = policy, .least_timeout = 60s}, transport, *store, *link_maker,
               clock) {
    for (uint32_t chunk = 0; chunk < store->chunks(); ++chunk) {
      store->LoadWeights(chunk, std::vector<float>(store->ChunkElements(chunk), value));
    }
    driver.SetIdentity({.job_uid = "job", .member = id, .layout_hash = 1});
  }

  std::vector<float> Weights() const {
    std::vector<float> weights(store->elements());
    store->Read(weights);
    return weights;
  }
  bool Completes(int64_t exchanges) const {
    for (int i = 0; i < 60'000 && driver.counts().completed < exchanges; ++i) {
      std::this_thread::sleep_for(1ms);
    }
    return driver.counts().completed == exchanges;
  }

  RealClock clock;
  transport::InProcessTransport transport;
  std::unique_ptr<Compute> compute;
  std::unique_ptr<store::ParameterStore> store;
  std::unique_ptr<links::LinkMaker> link_maker;
  gossip::Driver driver;
};

void Join(GpuMember& active, GpuMember& passive) {
  active.driver.SetView(
      {.epoch = 1, .side = api::Side::kActive, .neighbours = {{.member = 2, .address = "2"}}});
  passive.driver.SetView(
      {.epoch = 1, .side = api::Side::kPassive, .neighbours = {{.member = 1, .address = "1"}}});
  active.driver.Start();
  passive.driver.Start();
}

// The first exchange tells the active side where the weights of the passive one lie.
TEST(CudaExchangeTest, MembersThatReachEachOthersGpuExchangeInPlace) {
  constexpr size_t kElements = 2500;
  transport::Switch network;
  GpuMember active(network, 1, kElements, 1), passive(network, 2, kElements, 3);
  Join(active, passive);
  active.driver.NoteStep();
  ASSERT_TRUE(active.Completes(1) && passive.Completes(1));
  EXPECT_THAT(active.Weights(), testing::Each(2.0f));
  const int64_t sent = active.transport.traffic().bytes_sent;
  EXPECT_GT(sent, static_cast<int64_t>(kElements * sizeof(float)));

  store::MixIn(*active.store, 4);
  active.driver.NoteStep();
  ASSERT_TRUE(active.Completes(2) && passive.Completes(2));
  EXPECT_THAT(active.Weights(), testing::Each(4.0f));
  EXPECT_THAT(passive.Weights(), testing::Each(4.0f));
  EXPECT_LT(active.transport.traffic().bytes_sent - sent, 1000);
  EXPECT_NEAR(passive.driver.counts().peer_distance, 4 * std::sqrt(kElements), 1e-3);
  EXPECT_NEAR(passive.driver.counts().weights_norm, 6 * std::sqrt(kElements), 1e-3);

  // What is not finite stays where it is, and what is beside it is averaged.
  std::vector<float> broken(active.store->ChunkElements(0), 4.0f);
  broken[0] = std::numeric_limits<float>::infinity();
  active.store->LoadWeights(0, broken);
  const auto reached = active.link_maker->Reach(passive.link_maker->Location());
  ASSERT_NE(reached, nullptr);
  reached->BeginAverage({});
  EXPECT_TRUE(std::isnan(reached->sums().distance_sq));
  EXPECT_THAT(passive.Weights(), testing::Each(4.0f));
}

TEST(CudaExchangeTest, MembersWhoseGpusAreLinkedExchangeByTheLinkUntilOneDies) {
  constexpr size_t kElements = (size_t{1} << 22) + 5;  // more than a piece
  const wire::ExchangePolicy policy{.transport = api::Transport::kNccl};
  transport::Switch network;
  GpuMember active(network, 1, kElements, 1, policy, OnLonelyGpu());
  auto passive = std::make_unique<GpuMember>(network, 2, kElements, 3, policy, OnLonelyGpu());
  Join(active, *passive);
  // By chunks until the link is there.
  int64_t sent = 0, exchanges = 0;
  do {
    sent = active.transport.traffic().bytes_sent;
    active.driver.NoteStep();
    ++exchanges;
    ASSERT_TRUE(active.Completes(exchanges) && passive->Completes(exchanges));
  } while (active.transport.traffic().bytes_sent - sent > 1000 && exchanges < 1000);
  ASSERT_LT(exchanges, 1000);
  EXPECT_THAT(active.Weights(), testing::Each(2.0f));

  store::MixIn(*active.store, 4);
  active.driver.NoteStep();
  ++exchanges;
  ASSERT_TRUE(active.Completes(exchanges) && passive->Completes(exchanges));
  EXPECT_THAT(active.Weights(), testing::Each(4.0f));
  EXPECT_THAT(passive->Weights(), testing::Each(4.0f));
  EXPECT_NEAR(passive->driver.counts().peer_distance, 4 * std::sqrt(kElements), 1);

  passive.reset();
  active.driver.NoteStep();
  for (int i = 0; i < 60'000 && active.driver.counts().begun.timed_out == 0; ++i) {
    std::this_thread::sleep_for(1ms);
  }
  EXPECT_EQ(active.driver.counts().begun.timed_out, 1);
  EXPECT_THAT(active.Weights(), testing::Each(4.0f));
}

// Until an exchange begins, which both ends have agreed on.
TEST(CudaExchangeTest, AnOpenLinkKeepsNobodyWaiting) {
  const auto compute = OnLonelyGpu(), first = OnLonelyGpu(), second = OnLonelyGpu();
  const auto own_store = *compute->MakeStore(10, 10);
  const auto own = compute->MakeLinkMaker(*own_store);
  std::vector<std::unique_ptr<links::Link>> ends;
  for (Compute* const peer : {first.get(), second.get()}) {
    const auto store = *peer->MakeStore(10, 10);
    const auto maker = peer->MakeLinkMaker(*store);
    std::string invitation;
    ends.push_back(own->Invite(maker->Location(), invitation));
    auto other = maker->Join(invitation);
    EXPECT_EQ(ends.back()->Advance(), links::Link::State::kReady);
    other.reset();  // the peer has died
  }
  ends.clear();
}

// Counts its swaps. The first one of an end that `sticks` never ends, as if its process had died
// while both ends connect. Thread-compatible.
class WatchedLink final : public backend::cuda::GpuLink {
 public:
  WatchedLink(std::unique_ptr<GpuLink> link, std::atomic<int>* swaps, bool sticks)
      : link_(std::move(link)), swaps_(*swaps), sticks_(sticks) {}
  State Advance() override { return stuck_ ? State::kSwapping : link_->Advance(); }
  void BeginSwap(const float* mine, float* theirs, size_t size) override {
    stuck_ = sticks_;
    if (!stuck_) link_->BeginSwap(mine, theirs, size);
    ++swaps_;
  }

 private:
  const std::unique_ptr<GpuLink> link_;
  std::atomic<int>& swaps_;
  const bool sticks_;
  bool stuck_ = false;
};
class WatchedGpu final : public LonelyGpu {
 public:
  WatchedGpu(size_t bytes, std::shared_ptr<LinksOfGpu> links, std::atomic<int>* swaps, bool sticks)
      : LonelyGpu(bytes, std::move(links)), swaps_(swaps), sticks_(sticks) {}
  std::unique_ptr<backend::cuda::GpuLink> Invite(std::string& invitation) override {
    return std::make_unique<WatchedLink>(LonelyGpu::Invite(invitation), swaps_, sticks_);
  }
  std::unique_ptr<backend::cuda::GpuLink> Join(const std::string& invitation) override {
    return std::make_unique<WatchedLink>(LonelyGpu::Join(invitation), swaps_, sticks_);
  }

 private:
  std::atomic<int>* const swaps_;
  const bool sticks_;
};

// Four members in a ring of links, of which two die at the same time.
class RingTest : public testing::Test {
 protected:
  void Start(bool passive_ones_stick) {
    const wire::ExchangePolicy policy{.transport = api::Transport::kNccl};
    const auto neighbours = [](gossip::MemberId a, gossip::MemberId b) {
      return std::vector<gossip::Neighbour>{{.member = a, .address = std::to_string(a)},
                                            {.member = b, .address = std::to_string(b)}};
    };
    for (const gossip::MemberId id : {1, 2, 3, 4}) {
      const bool active = id % 2 == 1;
      members_.push_back(std::make_unique<GpuMember>(
          network_, id, 2500, id, policy,
          OnLonelyGpu<WatchedGpu>(&swaps_, passive_ones_stick && !active)));
      members_.back()->driver.SetView({.epoch = 1,
                                       .side = active ? api::Side::kActive : api::Side::kPassive,
                                       .neighbours = active ? neighbours(2, 4) : neighbours(1, 3)});
    }
    for (const auto& member : members_) member->driver.Start();
  }
  void Step() {
    for (const size_t active : {0, 2}) members_[active]->driver.NoteStep();
  }
  void LosePassiveOnes() {
    members_[3].reset();
    members_[1].reset();
  }

  std::atomic<int> swaps_ = 0;  // of all ends
  transport::Switch network_;
  std::vector<std::unique_ptr<GpuMember>> members_;
};

TEST_F(RingTest, OutlivesTheLossOfTwoMembers) {
  Start(/*passive_ones_stick=*/false);
  for (int64_t exchanges = 1; swaps_ < 200; ++exchanges) {
    ASSERT_LT(exchanges, 10'000) << "the links are not used";
    Step();
    for (const size_t active : {0, 2}) ASSERT_TRUE(members_[active]->Completes(exchanges));
  }
  Step();
  LosePassiveOnes();
  Step();
}

TEST_F(RingTest, OutlivesTheirLossInTheFirstExchangesByLink) {
  Start(/*passive_ones_stick=*/true);
  ASSERT_TRUE(Eventually([&] {
    Step();
    return swaps_ == 4;
  }));
  LosePassiveOnes();
  for (const size_t active : {0, 2}) {
    EXPECT_TRUE(Eventually([&] { return members_[active]->driver.counts().torn >= 1; }));
  }
}

TEST(CudaExchangeTest, WhatIsNoStoresLocationIsOutOfReach) {
  const auto compute = OnImitatedGpu(Precision::kFloat32);
  const auto own_store = *compute->MakeStore(10, 10), other_store = *compute->MakeStore(10, 10);
  const auto own = compute->MakeLinkMaker(*own_store), other = compute->MakeLinkMaker(*other_store);
  const std::string location = other->Location();
  EXPECT_NE(own->Reach(location), nullptr);
  std::string anothers = location;
  anothers[0] = anothers[0] == '0' ? '1' : '0';
  for (const std::string& wrong :
       {std::string(), std::string(" "), std::string(1000, ' '), location.substr(1), anothers,
        own->Location(), location.substr(0, location.find(' ')) + " 12"}) {
    EXPECT_EQ(own->Reach(wrong), nullptr) << wrong;
  }
  store::HostStore on_host(10, 10);
  EXPECT_EQ(links::HostLinkMaker(on_host).Reach(location), nullptr);
}

// Its products are refused when they are first computed, as where their code finds no room.
class RefusingGpu final : public ImitatedGpu {
  class Refused final : public backend::cuda::Products {
    [[noreturn]] static void Refuse() { throw backend::cuda::OutOfMemory("no room for code"); }
    void Forward(const void*, const void*, const void*, void*) override { Refuse(); }
    void InputGradient(const void*, const void*, void*) override { Refuse(); }
    void WeightGradient(const void*, const void*, void*) override { Refuse(); }
  };
  std::unique_ptr<backend::cuda::Products> MakeLinear(
      const backend::cuda::ProductsOptions&) override {
    return std::make_unique<Refused>();
  }
};

TEST(CudaComputeTest, AFirstStepThatFindsNoRoomIsAnError) {
  const auto compute = On({[] { return std::make_unique<RefusingGpu>(); }});
  const nn::ModelOptions options{
      .name = "mlp", .channels = 1, .height = 8, .width = 8, .classes = 10, .batch_size = 32};
  const auto model = nn::MakeModel(options, compute->backend());
  ASSERT_TRUE(model.ok()) << model.status();
  const auto store = compute->MakeStore((*model)->layout().size, 1000);
  ASSERT_TRUE(store.ok()) << store.status();
  const absl::Status status = compute->MakeLearner({}, **model, **store).status();
  EXPECT_EQ(status.code(), absl::StatusCode::kResourceExhausted) << status;
}

// Whatever is asked of a full GPU is refused, and what was made before goes on.
TEST(CudaComputeTest, AFullGpuRefuses) {
  static constexpr size_t kBytes = size_t{1} << 24;
  const auto compute = On({[] { return std::make_unique<ImitatedGpu>(kBytes); }});
  const nn::ModelOptions options{
      .name = "mlp", .channels = 1, .height = 8, .width = 8, .classes = 10, .batch_size = 32};
  auto large = options;
  large.batch_size = 1 << 14;
  const auto exhausted = absl::StatusCode::kResourceExhausted;
  EXPECT_EQ(nn::MakeModel(large, compute->backend()).status().code(), exhausted);
  EXPECT_EQ(compute->MakeStore(kBytes / sizeof(float), 1000).status().code(), exhausted);
  EXPECT_TRUE(nn::MakeModel(options, compute->backend()).ok());
  EXPECT_TRUE(compute->MakeStore(1000, 100).ok());
}

}  // namespace
}  // namespace grapevine::train
