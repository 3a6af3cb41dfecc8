#include "worker/assembly/compute_choice.h"

#include "gmock/gmock.h"
#include "worker/assembly/job_parts.h"

namespace grapevine::worker {
namespace {

using api::Device;
using api::Precision;
using testing::AllOf;
using testing::HasSubstr;
using testing::StartsWith;

std::string Refusal(Device device, Precision precision, const std::string& gpu = {}) {
  const auto choice = ChooseCompute({.device = device, .precision = precision}, 1, gpu);
  if (choice.ok()) return *choice == nullptr ? "nothing" : "";
  EXPECT_EQ(choice.status().code(), absl::StatusCode::kInvalidArgument);
  return std::string(choice.status().message());
}

// Where there is a GPU all of these are met.
class ComputeChoiceTest : public testing::Test {
 protected:
  void SetUp() override {
    if (Refusal(Device::kGpu, Precision::kFloat32).empty()) GTEST_SKIP() << "this has a GPU";
  }
};

TEST_F(ComputeChoiceTest, TheCpuComputesInAllButTensorFloat32) {
  EXPECT_EQ(Refusal(Device::kAuto, Precision::kFloat32), "");
  EXPECT_EQ(Refusal(Device::kCpu, Precision::kFloat32), "");
  EXPECT_EQ(Refusal(Device::kAuto, Precision::kBFloat16), "");
  EXPECT_EQ(Refusal(Device::kCpu, Precision::kBFloat16), "");
  EXPECT_THAT(Refusal(Device::kAuto, Precision::kTensorFloat32),
              StartsWith("spec.training.precision must be Float32 or BFloat16 without a GPU, got "
                         "\"TensorFloat32\" ("));
}

TEST_F(ComputeChoiceTest, AGpuIsNotReplacedByACpu) {
  EXPECT_THAT(Refusal(Device::kGpu, Precision::kFloat32),
              StartsWith("spec.training.device must be Auto or CPU, got \"GPU\" ("));
}

TEST_F(ComputeChoiceTest, ARequestedGpuIsReplacedByACpuOnlyIfTheJobSaysSo) {
  for (const Device device : {Device::kAuto, Device::kGpu}) {
    EXPECT_THAT(Refusal(device, Precision::kFloat32, "nvidia.com/gpu"),
                AllOf(StartsWith("spec.training.device must be CPU, got "),
                      HasSubstr("cannot use the GPU that it has by nvidia.com/gpu: ")));
  }
  EXPECT_EQ(Refusal(Device::kCpu, Precision::kFloat32, "nvidia.com/gpu"), "");
}

TEST_F(ComputeChoiceTest, AJobThatCannotBeComputedHereIsUnfit) {
  topology::v1::Assign assign;
  assign.set_spec_json(
      R"({"training": {"model": "mlp", "dataset": {"name": "digits"}, "device": "GPU"}})");
  JobParts job;
  const auto unfit = MakeJobParts(assign, {}, job);
  ASSERT_TRUE(unfit);
  EXPECT_EQ(unfit->reason, "InvalidDevice");
}

}  // namespace
}  // namespace grapevine::worker
