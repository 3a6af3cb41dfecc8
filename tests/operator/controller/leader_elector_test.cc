#include "operator/controller/leader_elector.h"

#include <atomic>
#include <memory>
#include <thread>

#include "base/log.h"
#include "cli/local/api_server.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/eventually.h"
#include "tests/operator/controller/forwarding_client.h"

namespace grapevine::controller {
namespace {

using nlohmann::json;

const Resource kLeases{"coordination.k8s.io", "v1", "leases"};

class LeaderElectorTest : public ::testing::Test {
 protected:
  std::unique_ptr<LeaderElector> Candidate(const std::string& identity) {
    auto elector = std::make_unique<LeaderElector>(
        &server_, &clock_,
        LeaderElectorOptions{.leader = {.identity = identity,
                                        .length = 60s,
                                        .renew_deadline = 40s,
                                        .retry = 10ms,
                                        .look_interval = 10ms},
                             .name_space = "system",
                             .name = "grapevine",
                             .wall = [] { return std::chrono::system_clock::now(); }});
    elector->Start();
    return elector;
  }
  json Lease() { return *server_.Get(kLeases, "system", "grapevine"); }

  RealClock clock_;
  local::ApiServer server_;
};

TEST_F(LeaderElectorTest, OneOfTwoLeadsAndTheOtherFollowsWhenItLeaves) {
  auto first = Candidate("a");
  ASSERT_TRUE(Eventually([&] { return first->leading(); }));
  auto second = Candidate("b");
  std::this_thread::sleep_for(50ms);
  EXPECT_FALSE(second->leading());
  EXPECT_TRUE(first->leading());
  EXPECT_EQ(Lease()["spec"]["holderIdentity"], "a");

  first->Stop();
  EXPECT_FALSE(first->leading());
  ASSERT_TRUE(Eventually([&] { return second->leading(); }));
  EXPECT_EQ(Lease()["spec"]["holderIdentity"], "b");
  // Made, given back, taken.
  EXPECT_EQ(Lease()["spec"]["leaseTransitions"], 1);
  EXPECT_FALSE(second->lost());
}

TEST_F(LeaderElectorTest, WhoWaitsKnowsWhoLeads) {
  auto leader = Candidate("a");
  ASSERT_TRUE(Eventually([&] { return leader->leading(); }));
  auto other = Candidate("b");
  EXPECT_TRUE(Eventually([&] { return other->holder() == "a"; }));
}

TEST_F(LeaderElectorTest, ALeaderWhoseLeaseAnotherWroteHasLost) {
  auto leader = Candidate("a");
  ASSERT_TRUE(Eventually([&] { return leader->leading(); }));
  ASSERT_TRUE(Eventually([&] {
    json lease = Lease();
    lease["spec"]["holderIdentity"] = "thief";
    (void)server_.Update(kLeases, lease);
    return leader->lost();
  }));
  EXPECT_FALSE(leader->leading());
  leader->Stop();
  EXPECT_EQ(Lease()["spec"]["holderIdentity"], "thief");
}

TEST_F(LeaderElectorTest, ACandidateThatStopsLeavesTheLeadersLeaseAlone) {
  auto leader = Candidate("a");
  ASSERT_TRUE(Eventually([&] { return leader->leading(); }));
  auto other = Candidate("b");
  other->Stop();
  EXPECT_FALSE(other->leading());
  EXPECT_EQ(Lease()["spec"]["holderIdentity"], "a");
}

// As an API server does where the lease's namespace is not there.
class NowhereClient : public ForwardingClient {
 public:
  using ForwardingClient::ForwardingClient;
  Answer Create(const Resource&, const json&) override {
    ++tries;
    return absl::NotFoundError("namespaces \"system\" not found");
  }
  std::atomic<int> tries = 0;
};

TEST_F(LeaderElectorTest, ANamespaceThatIsNotThereIsSaidAndNotAskedForAgainAtOnce) {
  ::testing::internal::CaptureStderr();
  ASSERT_TRUE(StartLog({}).ok());
  NowhereClient nowhere(server_);
  LeaderElector elector(
      &nowhere, &clock_,
      {.leader = {.identity = "a", .length = 60s, .renew_deadline = 40s, .retry = 30s},
       .name_space = "system",
       .name = "grapevine",
       .wall = [] { return std::chrono::system_clock::now(); }});
  elector.Start();
  EXPECT_TRUE(Eventually([&] { return nowhere.tries > 0; }));
  std::this_thread::sleep_for(50ms);
  EXPECT_FALSE(elector.leading());
  elector.Stop();
  EXPECT_EQ(nowhere.tries, 1);
  EXPECT_THAT(::testing::internal::GetCapturedStderr(),
              ::testing::HasSubstr("warn  the lease system/grapevine cannot be written: "
                                   "namespaces \"system\" not found"));
}

}  // namespace
}  // namespace grapevine::controller
