#include "cli/local/gpus.h"

#include "api/labels.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace grapevine::local {
namespace {

using nlohmann::json;
using ::testing::ElementsAre;
using ::testing::HasSubstr;

json PodWith(const json& container, const char* slot = "0") {
  return {{"metadata", {{"labels", {{api::kSlotLabel, slot}}}}},
          {"spec", {{"containers", json::array({container})}}}};
}

std::vector<std::string> Given(const std::vector<std::string>& gpus, const char* slot,
                               const json& container = json::object()) {
  Command command{.environment = {"A=b", "CUDA_VISIBLE_DEVICES=3,5,7"}};
  GiveGpus({gpus}, {}, /*scripted=*/true, PodWith(container, slot), command);
  return command.environment;
}

TEST(Gpus, EachPodSeesOneByItsSlot) {
  const std::vector<std::string> gpus = {"3", "5", "7"};
  EXPECT_THAT(Given(gpus, "0"), ElementsAre("A=b", "CUDA_VISIBLE_DEVICES=3"));
  EXPECT_THAT(Given(gpus, "4"), ElementsAre("A=b", "CUDA_VISIBLE_DEVICES=5"));
  const auto untouched = ElementsAre("A=b", "CUDA_VISIBLE_DEVICES=3,5,7");
  EXPECT_THAT(Given({"0"}, "4"), untouched);
  EXPECT_THAT(Given({}, "4"), untouched);
  EXPECT_THAT(Given(gpus, "4", R"({"env": [{"name": "CUDA_VISIBLE_DEVICES", "value": "3"}]})"_json),
              untouched);
}

TEST(Gpus, APodSeesAsManyAsItHasProcessesOrItsLimitSays) {
  const std::vector<std::string> gpus = {"0", "1", "2", "3", "4"};
  for (const char* two : {R"({"command": ["torchrun", "--nproc-per-node", "2", "a.py"]})",
                          R"({"resources": {"limits": {"nvidia.com/gpu": 2}}})",
                          R"({"resources": {"limits": {"nvidia.com/gpu": "2"}},
                              "command": ["torchrun", "--nproc-per-node", "gpu", "a.py"]})"}) {
    EXPECT_EQ(Given(gpus, "0", json::parse(two)).back(), "CUDA_VISIBLE_DEVICES=0,1") << two;
    EXPECT_EQ(Given(gpus, "1", json::parse(two)).back(), "CUDA_VISIBLE_DEVICES=2,3") << two;
    EXPECT_EQ(Given(gpus, "2", json::parse(two)).back(), "CUDA_VISIBLE_DEVICES=4,0") << two;
  }
  EXPECT_EQ(Given(gpus, "1", R"({"resources": {"limits": {"nvidia.com/gpu": 8}}})"_json).back(),
            "CUDA_VISIBLE_DEVICES=0,1,2,3,4");
}

TEST(Gpus, AmdGpusAreGivenByBothVariablesOfHip) {
  const auto given = [](const std::vector<std::string>& ids, const json& container) {
    Command command{.environment = {"ROCR_VISIBLE_DEVICES=4,5", "CUDA_VISIBLE_DEVICES=4,5"}};
    GiveGpus({.ids = ids, .amd = true}, {}, /*scripted=*/true, PodWith(container, "1"), command);
    return command.environment;
  };
  EXPECT_THAT(
      given({"0", "1"}, {}),
      ElementsAre("ROCR_VISIBLE_DEVICES=4,5", "CUDA_VISIBLE_DEVICES=1", "HIP_VISIBLE_DEVICES=1"));
  EXPECT_EQ(given({"0"}, {}).back(), "HIP_VISIBLE_DEVICES=0");
  const json own = R"({"env": [{"name": "HIP_VISIBLE_DEVICES", "value": "0"}]})"_json;
  EXPECT_EQ(given({"0", "1"}, own).back(), "CUDA_VISIBLE_DEVICES=4,5");
  EXPECT_EQ(Given({"3", "5"}, "1", own).back(), "CUDA_VISIBLE_DEVICES=5") << "CUDA ignores it";
}

TEST(Gpus, APodSeesOnlyThePartOfItsProcess) {
  Command command{.environment = {"CUDA_VISIBLE_DEVICES=3,5"}};
  GiveGpus({.ids = {"5"}, .divided_among = 2}, {}, /*scripted=*/true, PodWith({}), command);
  EXPECT_THAT(command.environment, ElementsAre("CUDA_VISIBLE_DEVICES=5"));
}

TEST(Gpus, ANewLimitReplacesTheOldOneAndKeepsTheOtherResources) {
  json pod = PodWith(R"({"resources": {"limits": {"nvidia.com/gpu": 4, "cpu": 3}}})"_json);
  SetGpuLimit(2, pod);
  EXPECT_EQ(pod, PodWith(R"({"resources": {"limits": {"nvidia.com/gpu": 2, "cpu": 3}}})"_json));
  pod = PodWith(R"({"resources": "many"})"_json);
  SetGpuLimit(2, pod);
  EXPECT_EQ(GpusOf(pod, /*scripted=*/true, 8), 2);
}

TEST(Gpus, ALimitThatWouldHaveNoEffectIsRefused) {
  const auto cause = [](int count, const char* container, bool scripted = true) {
    return std::string(
        CheckGpuLimit(count, PodWith(json::parse(container)), scripted, /*amd=*/false).message());
  };
  const char* three = R"({"command": ["torchrun", "--nproc-per-node=3", "a.py"]})";
  EXPECT_EQ(cause(3, three), "");
  EXPECT_THAT(cause(2, three), HasSubstr("starts 3 processes"));
  EXPECT_EQ(cause(1, "{}", /*scripted=*/false), "");
  EXPECT_THAT(cause(2, "{}", /*scripted=*/false), HasSubstr("built-in model"));
  EXPECT_THAT(cause(2, R"({"env": [{"name": "CUDA_VISIBLE_DEVICES", "value": "3"}]})"),
              HasSubstr("CUDA_VISIBLE_DEVICES"));
}

TEST(Gpus, ABuiltInModelSeesOneWhateverItsLimit) {
  Command command;
  GiveGpus({.ids = {"0", "1", "2"}}, {}, /*scripted=*/false,
           PodWith(R"({"resources": {"limits": {"nvidia.com/gpu": 4}}})"_json, "1"), command);
  EXPECT_THAT(command.environment, ElementsAre("CUDA_VISIBLE_DEVICES=1"));
}

TEST(Gpus, WorkerGroupsTakeTheirsBeforeTheOtherWorkers) {
  const json three = R"({"resources": {"limits": {"nvidia.com/gpu": 3}}})"_json;
  const std::vector<api::WorkerGroup> groups = {{"large", 2, PodWith(three)}, {"small", 1}};
  const auto given = [&](const char* group, json pod) {
    if (*group != '\0') pod["metadata"]["labels"][api::kWorkerGroupLabel] = group;
    Command command;
    GiveGpus({.ids = {"0", "1", "2", "3", "4", "5", "6", "7"}}, groups, /*scripted=*/true, pod,
             command);
    return command.environment.at(0);
  };
  EXPECT_EQ(given("large", PodWith(three, "0")), "CUDA_VISIBLE_DEVICES=0,1,2");
  EXPECT_EQ(given("large", PodWith(three, "1")), "CUDA_VISIBLE_DEVICES=3,4,5");
  EXPECT_EQ(given("small", PodWith({}, "0")), "CUDA_VISIBLE_DEVICES=6");
  EXPECT_EQ(given("", PodWith({}, "0")), "CUDA_VISIBLE_DEVICES=7");
  EXPECT_EQ(given("", PodWith({}, "1")), "CUDA_VISIBLE_DEVICES=0");
}

TEST(Gpus, AScriptIsToldWhichOnesItWasAssigned) {
  const auto told = [](const std::vector<std::string>& ids, const json& container) {
    Command command;
    NameAssignedGpus({ids}, {}, PodWith(container, "1"), command);
    return command.environment;
  };
  EXPECT_THAT(told({"3", "5", "7"}, R"({"resources": {"limits": {"nvidia.com/gpu": 2}}})"_json),
              ElementsAre("GRAPEVINE_ASSIGNED_GPUS=7,3"));
  EXPECT_THAT(told({"3"}, {}), ElementsAre("GRAPEVINE_ASSIGNED_GPUS=3"));
  EXPECT_THAT(told({}, {}), ElementsAre());
  EXPECT_THAT(told({"3", "5"}, R"({"env": [{"name": "CUDA_VISIBLE_DEVICES"}]})"_json),
              ElementsAre());
}

TEST(Gpus, BothWorkersOfAGpuShareIt) {
  const VisibleGpus three{.ids = {"0", "1", "2"}};
  EXPECT_FALSE(SharesGpus(three, {}, 3, PodWith({}, "0")));
  EXPECT_TRUE(SharesGpus(three, {}, 4, PodWith({}, "0")));
  EXPECT_FALSE(SharesGpus(three, {}, 4, PodWith({}, "1")));
  EXPECT_FALSE(SharesGpus(three, {}, 4, PodWith({}, "2")));
  EXPECT_TRUE(SharesGpus(three, {}, 4, PodWith({}, "3")));
  EXPECT_TRUE(SharesGpus(three, {}, 3, PodWith({}, "3"))) << "it was added later";
  EXPECT_TRUE(SharesGpus({.ids = {"0"}}, {}, 2, PodWith({})));
  EXPECT_FALSE(SharesGpus({}, {}, 2, PodWith({})));
}

TEST(Gpus, SharingFollowsLimitsGroupsAndATemplatesOwnSelection) {
  const VisibleGpus three{.ids = {"0", "1", "2"}};
  json two = PodWith(R"({"resources": {"limits": {"nvidia.com/gpu": 2}}})"_json);
  EXPECT_TRUE(SharesGpus(three, {}, 2, two));
  two["metadata"]["labels"][api::kWorkerGroupLabel] = "large";
  const std::vector<api::WorkerGroup> groups = {{"large", 1, two}};
  EXPECT_FALSE(SharesGpus(three, groups, 2, two));
  EXPECT_TRUE(SharesGpus(three, groups, 3, two));
  EXPECT_FALSE(SharesGpus(three, groups, 3, PodWith({})));
  const json own = PodWith(R"({"env": [{"name": "CUDA_VISIBLE_DEVICES", "value": "2"}]})"_json);
  EXPECT_TRUE(SharesGpus(three, {}, 2, own));
  EXPECT_FALSE(SharesGpus(three, groups, 2, own));
}

TEST(Gpus, ProcessesAreReadFromTheOptionsOfALauncher) {
  const struct {
    std::vector<std::string> command;
    size_t processes;
    size_t gpus = 4;
  } cases[] = {
      {{"python", "train.py"}, 1},
      {{"torchrun", "--standalone", "train.py"}, 1},
      {{"/v/bin/torchrun", "--standalone", "--nproc-per-node", "2", "train.py"}, 2},
      {{"python", "-m", "torch.distributed.run", "--nproc_per_node=5", "train.py"}, 5},
      {{"accelerate", "launch", "--num_processes", "6", "train.py"}, 6},
      {{"accelerate-launch", "--num_processes", "6", "train.py"}, 6},
      {{"python", "-m", "accelerate.commands.launch", "--num_processes=6", "train.py"}, 6},
      {{"python", "-m", "grapevine", "/v/bin/trl", "sft", "--bf16", "--num_processes", "2"}, 2},
      {{"python", "train.py", "--output", "runs/trl", "--num_processes", "6"}, 1},
      {{"torchrun", "--log-dir", "trl", "--nproc-per-node", "2", "train.py"}, 2},
      {{"trl"}, 1},
      {{"sh", "-c", "python fetch.py && exec torchrun --nproc-per-node=2 train.py"}, 2},
      {{"python", "train.py", "--num_processes", "6"}, 1},
      {{"accelerate", "launch", "train.py", "--num_processes", "6"}, 1},
      {{"torchrun", "--nproc-per-node"}, 1},
      {{"torchrun", "--nproc-per-node", "-2"}, 1},
      {{"torchrun", "--nproc-per-node", "gpu"}, 3},
      {{"torchrun", "--nproc-per-node", "gpu"}, 2, 2},
      {{"torchrun", "--nproc-per-node", "auto"}, 3},
      {{"torchrun", "--nproc-per-node", "auto"}, 16, 0},
      {{"torchrun", "--nproc-per-node", "cpu"}, 16},
  };
  for (const auto& each : cases) {
    json container = R"({"resources": {"limits": {"nvidia.com/gpu": 3}}})"_json;
    container["command"] = json::array({each.command[0]});
    container["args"] = std::vector<std::string>(each.command.begin() + 1, each.command.end());
    EXPECT_EQ(ProcessesOf(PodWith(container), each.gpus, 16), each.processes) << container;
  }
}

}  // namespace
}  // namespace grapevine::local
