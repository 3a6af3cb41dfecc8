#include <string>

#include "api/communication_graph.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/control_plane/shared_control_plane.h"

namespace grapevine {
namespace {

using cluster::ControlPlane;
using cluster::SharedControlPlane;
using nlohmann::json;
using ::testing::HasSubstr;

class CommunicationGraphCrdTest : public ::testing::Test {
 protected:
  void SetUp() override {
    const auto name_space = cluster_.NewNamespace();
    ASSERT_TRUE(name_space.ok()) << name_space.status();
    name_space_ = *name_space;
  }

  std::string Kubectl(std::vector<std::string> arguments, const std::string& input = "") {
    arguments.insert(arguments.end(), {"--namespace", name_space_});
    const auto result = cluster_.Kubectl(arguments, input);
    EXPECT_TRUE(result.ok()) << result.status();
    return result.value_or("");
  }

  ControlPlane& cluster_ = SharedControlPlane();
  std::string name_space_;
};

TEST_F(CommunicationGraphCrdTest, TakesAndGivesBackAllThatTheOperatorWrites) {
  const api::CommunicationGraph graph{
      .metadata = {.name = "digits", .name_space = name_space_},
      .epoch = (uint64_t{1} << 53) - 1,
      .last_epoch = (uint64_t{1} << 53) - 1,
      .last_member = 8,
      .members = {{4, "digits-0-0", "[fd00::1]:7070", api::Side::kActive, "2024-05-01T09:30:00Z"},
                  {7, "digits-1-3", "10.0.0.2:7070", api::Side::kPassive, "2024-05-01T09:31:00Z"}},
      .edges = {{4, 7}},
      .spectral_gap = 1e-7,
      .reason = "member 7 joined",
      .progress =
          api::GraphProgress{.samples = 12'345, .data_epoch = 3, .done = {{3, 0, 17}, {4, 2, 9}}}};
  const json written = ToJson(graph);
  Kubectl({"create"}, written.dump());
  Kubectl({"patch", "cgraph", "digits", "--subresource=status", "--type=merge", "-p",
           json({{"status", written.at("status")}}).dump()});
  const json given = json::parse(Kubectl({"get", "cgraph", "digits", "-o", "json"}));
  EXPECT_EQ(given.at("status"), written.at("status"));

  const std::string table = Kubectl({"get", "cgraph"});
  EXPECT_THAT(table, HasSubstr("EPOCH"));
  EXPECT_THAT(table, HasSubstr("9007199254740991"));
  EXPECT_THAT(table, HasSubstr("member 7 joined"));
}

// The server noted each member of theirs by its id.
TEST_F(CommunicationGraphCrdTest, GoesOnWithObjectsOfTheFirstRelease) {
  json graph =
      ToJson(api::CommunicationGraph{.metadata = {.name = "digits", .name_space = name_space_}});
  graph["status"]["members"] = {{{"id", 4},
                                 {"pod", "digits-0-0"},
                                 {"address", "10.0.0.1:7070"},
                                 {"side", "active"},
                                 {"since", "2024-05-01T09:30:00Z"}}};
  graph["metadata"]["labels"] = {{"a", "b"}};
  Kubectl({"create"}, graph.dump());
  const json noted = {{"f:status", {{"f:members", {{R"(k:{"id":4})", {{".", json::object()}}}}}}}};
  graph["metadata"]["managedFields"] = {{{"manager", "grapevine"},
                                         {"operation", "Update"},
                                         {"apiVersion", "grapevine.dev/v1alpha1"},
                                         {"time", "2024-05-01T09:30:00Z"},
                                         {"fieldsType", "FieldsV1"},
                                         {"fieldsV1", noted},
                                         {"subresource", "status"}}};
  Kubectl({"replace", "--subresource=status"}, graph.dump());
  graph["metadata"].erase("managedFields");
  graph["status"]["members"][0]["id"] = 5;
  Kubectl({"replace", "--subresource=status"}, graph.dump());
  EXPECT_EQ(Kubectl({"get", "cgraph", "digits", "-o", "jsonpath={.status.members[*].id}"}), "5");
}

// All that etcd takes is 1.5 MiB.
TEST_F(CommunicationGraphCrdTest, TakesTheLargestGraph) {
  api::CommunicationGraph graph{.metadata = {.name = "digits", .name_space = name_space_}};
  const auto size = [&] {
    json object = ToJson(graph);
    Kubectl({"replace", "--subresource=status"}, object.dump());
    const std::string kept =
        Kubectl({"get", "cgraph", "digits", "-o", "json", "--show-managed-fields"});
    object = json::parse(kept);
    EXPECT_EQ(object["status"]["members"].size(), graph.members.size());
    EXPECT_THAT(kept, HasSubstr("f:members"));
    return object.dump().size();
  };
  // The server notes who wrote which field from the first one that is made with the object.
  json created = ToJson(graph);
  created["metadata"]["labels"] = {{"a", "b"}};
  Kubectl({"create"}, created.dump());
  for (api::MemberId id = 1; id <= 10'000; ++id) {
    graph.members.push_back({id, "digits-" + std::to_string(id) + "-0", "10.100.100.100:40000",
                             id % 2 == 0 ? api::Side::kActive : api::Side::kPassive,
                             "2024-05-01T09:30:00Z"});
  }
  for (api::MemberId i = 0; i < 40'000; ++i) {
    graph.edges.emplace_back(i % 5'000 * 2 + 2, (i + i / 5'000) % 5'000 * 2 + 1);
  }
  EXPECT_LE(size(), 1'400'000u) << "each with eight neighbours";
  graph.members.resize(2'000);
  graph.edges.clear();
  for (api::MemberId active = 2; active <= 2'000; active += 2) {
    for (api::MemberId passive = 1; passive < 2'000; passive += 2) {
      graph.edges.emplace_back(active, passive);
    }
  }
  EXPECT_LE(size(), 1'400'000u) << "complete";
}

TEST_F(CommunicationGraphCrdTest, RefusesAnEdgeThatJoinsNoTwoMembers) {
  json graph =
      ToJson(api::CommunicationGraph{.metadata = {.name = "digits", .name_space = name_space_}});
  Kubectl({"create"}, graph.dump());
  graph["status"]["edges"] = {{1}};
  const auto result = cluster_.Kubectl({"patch", "cgraph", "digits", "--namespace", name_space_,
                                        "--subresource=status", "--type=merge", "-p",
                                        json({{"status", graph["status"]}}).dump()});
  ASSERT_FALSE(result.ok());
  EXPECT_THAT(std::string(result.status().message()), HasSubstr("status.edges[0]"));
}

}  // namespace
}  // namespace grapevine
