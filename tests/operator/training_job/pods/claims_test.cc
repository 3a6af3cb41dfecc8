#include "operator/training_job/pods/claims.h"

#include "api/labels.h"
#include "cli/local/api_server.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "operator/training_job/decide.h"
#include "operator/training_job/pods/make_pod.h"
#include "tests/operator/controller/forwarding_client.h"

namespace grapevine::training_job {
namespace {

using nlohmann::json;
using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::SizeIs;

json TemplateOf(const json& volumes) { return {{"spec", {{"volumes", volumes}}}}; }
json Volume(const std::string& claim) {
  return {{"name", "v"}, {"persistentVolumeClaim", {{"claimName", claim}}}};
}

TEST(Claims, AreThoseThatThePodsShare) {
  const json volumes = json::parse(R"([
      {"name": "a", "persistentVolumeClaim": {"claimName": "data", "readOnly": true}},
      {"name": "b", "ephemeral": {"volumeClaimTemplate": {"spec": {}}}},
      {"name": "c", "configMap": {"name": "data"}}, 7, {"persistentVolumeClaim": "data"},
      {"name": "d", "persistentVolumeClaim": {"claimName": "checkpoints"}}])");
  EXPECT_THAT(ClaimsOf(TemplateOf(volumes)),
              ElementsAre(SharedClaim{"data", true}, SharedClaim{"checkpoints", false}));
  EXPECT_THAT(ClaimsOf(json::object()), IsEmpty());
  EXPECT_THAT(ClaimsOf(TemplateOf(json::array_t(1000, Volume("x")))), SizeIs(kMostClaims));
}

TEST(Claims, LimitPodsByTheirAccessModes) {
  const ClaimLimits none, node{.one_node = "c"}, pod{.one_pod = "c"};
  struct Case {
    json wanted, bound;
    bool read_only;
    ClaimLimits limits;
  };
  const json once = {"ReadWriteOnce"}, many = {"ReadWriteMany"}, read = {"ReadOnlyMany"};
  const json once_or_read = {"ReadWriteOnce", "ReadOnlyMany"};
  for (const Case& each :
       {Case{once, {}, false, node}, Case{once, once, true, node}, Case{many, {}, false, none},
        Case{once, {"ReadWriteOnce", "ReadWriteMany"}, false, none}, Case{read, read, false, none},
        Case{once_or_read, {}, false, node}, Case{once_or_read, {}, true, none},
        Case{{"ReadWriteOncePod"}, {"ReadWriteOncePod"}, false, pod}, Case{{}, {}, false, none},
        Case{7, "x", false, none}}) {
    const json object = {{"spec", {{"accessModes", each.wanted}}},
                         {"status", {{"accessModes", each.bound}}}};
    ClaimLimits limits;
    AddLimits({"c", each.read_only}, object, limits);
    EXPECT_EQ(limits, each.limits) << object << each.read_only;
  }
}

class CountingClient final : public controller::ForwardingClient {
 public:
  using ForwardingClient::ForwardingClient;
  Answer Get(const controller::Resource& resource, std::string_view name_space,
             std::string_view name) override {
    ++calls;
    if (!may) return absl::PermissionDeniedError("may not");
    return ForwardingClient::Get(resource, name_space, name);
  }
  bool may = true;
  int calls = 0;
};

TEST(Claims, AreLookedUpOnceAndAgainWhenTheyAreNotThere) {
  local::ApiServer server;
  CountingClient client(server);
  api::TrainingJob job;
  job.metadata.name_space = "default";
  Time now(1000s);
  ClaimReader reader;
  const auto calls = [&] {
    client.calls = 0;
    (void)reader.Read(client, job, now);
    return client.calls;
  };
  EXPECT_EQ(calls(), 0);
  job.spec.workers.pod_template = TemplateOf(json::array({Volume("data")}));
  EXPECT_EQ(calls(), 1);
  EXPECT_EQ(reader.Read(client, job, now).at("").missing, "data");
  EXPECT_EQ(calls(), 0);
  now += ClaimReader::kClaimsWait;
  EXPECT_EQ(calls(), 1);
  const json claim = {{"metadata", {{"name", "data"}, {"namespace", "default"}}},
                      {"spec", {{"accessModes", {"ReadWriteOnce"}}}}};
  ASSERT_TRUE(server.Create(kVolumeClaims, claim).ok());
  now += ClaimReader::kClaimsWait;
  EXPECT_EQ(reader.Read(client, job, now).at(""), (ClaimLimits{.one_node = "data"}));
  now += 100 * ClaimReader::kClaimsWait;
  EXPECT_EQ(calls(), 0) << "access modes do not change";

  client.may = false;
  job.spec.workers.pod_template = TemplateOf(json::array({Volume("other")}));
  EXPECT_EQ(calls(), 1);
  EXPECT_EQ(reader.Read(client, job, now).at(""), ClaimLimits{});
  now += ClaimReader::kClaimsWait;
  EXPECT_EQ(calls(), 0) << "a right that is missing is missing for good";

  client.may = true;
  job.spec.worker_groups = {{"large", 1, TemplateOf(json::array({Volume("data")}))}};
  EXPECT_EQ(reader.Read(client, job, now),
            (GroupLimits{{"", {.missing = "other"}}, {"large", {.one_node = "data"}}}));
}

TEST(Claims, PodsOfOneNodeAreDrawnToEachOtherUnlessTheTemplateSaysOtherwise) {
  api::TrainingJob job;
  job.metadata.uid = "u";
  const WorkerLaunch launch{.coordinator_address = "h", .pod_network = true};
  const auto affinity = [&](bool beside_others) {
    const json pod = MakeWorkerPod(job, {.one_node_claim = beside_others ? "c" : ""}, launch);
    return pod["spec"].value("affinity", json());
  };
  constexpr const char* kRequired = "requiredDuringSchedulingIgnoredDuringExecution";
  const json ours = {{"topologyKey", "kubernetes.io/hostname"},
                     {"labelSelector", {{"matchLabels", {{api::kJobUidLabel, "u"}}}}}};
  json added = affinity(false);  // the preference for one zone
  EXPECT_FALSE(added["podAffinity"].contains(kRequired));
  added["podAffinity"][kRequired] = json::array({ours});
  EXPECT_EQ(affinity(true), added);
  json& own = job.spec.workers.pod_template["spec"]["affinity"];
  const json zone = {{"topologyKey", "topology.kubernetes.io/zone"}};
  own = {{"podAffinity", {{kRequired, json::array({zone})}}}};
  EXPECT_EQ(affinity(true)["podAffinity"][kRequired], json::array({zone, ours}));
  for (const char* kind : {"podAffinity", "podAntiAffinity"}) {
    own = {{kind, {{kRequired, {{{"topologyKey", "kubernetes.io/hostname"}}}}}}};
    EXPECT_EQ(affinity(true)[kind], own[kind]);
    EXPECT_EQ(affinity(true), affinity(false));
  }
}

TEST(Claims, OfTwoPodsOneIsMadeWhereOneAloneCanHaveTheVolume) {
  Observed observed;
  observed.job.spec.workers.replicas = 2;
  observed.coordinator.graph = std::make_shared<const graph::Graph>();
  EXPECT_THAT(Decide(observed).create, SizeIs(2));
  observed.claims[""].one_node = "c";
  for (const PodToCreate& pod : Decide(observed).create) EXPECT_EQ(pod.one_node_claim, "c");
  observed.claims[""].one_pod = "c";
  EXPECT_THAT(Decide(observed).create, SizeIs(1));
}

}  // namespace
}  // namespace grapevine::training_job
