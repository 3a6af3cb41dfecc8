#include "worker/assembly/job_parts.h"

#include "fmt/format.h"
#include "gtest/gtest.h"
#include "tests/conformance/imitated_gpu.h"
#include "tests/simulation/in_process_transport.h"
#include "worker/builtin/train/cuda/cuda_compute.h"

// In place of the one that looks for GPUs.
absl::StatusOr<std::unique_ptr<grapevine::train::Compute>> grapevine::train::cuda::OpenCompute(
    backend::cuda::Precision precision) {
  static constexpr size_t kBytes = size_t{1} << 24;
  return MakeCompute(
      {.name = "imitated GPU",
       .open = {[] { return std::make_unique<backend::cuda::ImitatedGpu>(kBytes); }}},
      precision);
}

namespace grapevine::worker {
namespace {

std::optional<Unfit> WhyUnfit(int batch_size) {
  topology::v1::Assign assign;
  assign.set_spec_json(fmt::format(
      R"({{"training": {{"model": "mlp", "dataset": {{"name": "digits"}}, "batchSize": {}}}}})",
      batch_size));
  transport::Switch network;
  transport::InProcessTransport transport(network, "worker");
  const RealClock clock;
  JobParts job;
  return MakeJobParts(assign, {.transport = &transport, .clock = &clock}, job);
}

TEST(JobParts, ABatchThatIsTooMuchForTheGpuIsNamed) {
  EXPECT_FALSE(WhyUnfit(32));
  const auto unfit = WhyUnfit(16384);
  ASSERT_TRUE(unfit);
  EXPECT_EQ(unfit->reason, "InvalidModel");
  EXPECT_EQ(unfit->message,
            "spec.training.batchSize must be small enough for mlp to fit in memory, got 16384 (the "
            "imitated GPU is full)");
}

}  // namespace
}  // namespace grapevine::worker
