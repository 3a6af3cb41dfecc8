#include <memory>
#include <string>
#include <tuple>

#include "fmt/format.h"
#include "gtest/gtest.h"
#include "tests/conformance/imitated_gpu.h"
#include "worker/builtin/backend/cuda/cuda_backend.h"
#include "worker/builtin/backend/cuda/cuda_device.h"
#include "worker/builtin/nn/model.h"

// cuDNN plans for a GPU that is not there: so a model that it cannot compute is found without one.
namespace grapevine::backend::cuda {
namespace {

struct Card {
  const char* name;
  int capability;
  int multiprocessors;
};

std::string Properties(const Card& card) {
  return fmt::format(
      R"({{"deviceName":"{}","cudaDeviceId":0,"deviceVer":{},"driverVer":13000,)"
      R"("maxGridSize":[2147483647,65535,65535],"maxBlockSize":[1024,1024,64],)"
      R"("regsPerBlock":65536,"multiProcessorCount":{},"smClockRateKHz":1980000,)"
      R"("memClockRateKHz":2619000,"l2CacheSize":52428800,"warpSize":32,)"
      R"("maxSharedMemoryPerBlock":49152,"maxSharedMemoryPerBlockOptin":{},)"
      R"("reservedSharedMemoryPerBlock":1024,"maxRegistersPerSM":65536,"pciDeviceId":0,)"
      R"("maxCtasPerSM":32,"maxThreadsPerBlock":1024,"maxThreadsPerSM":2048,"isTccDriver":0,)"
      R"("supportCoopLaunch":1,"totalGlobalMem":85094825984}})",
      card.name, 10 * card.capability, card.multiprocessors,
      card.capability >= 90 ? 232448 : 166912);
}

// Plans each convolution that it is to make.
class PlanningGpu final : public ImitatedGpu {
 public:
  PlanningGpu(const Card& card, int* planned)
      : ImitatedGpu(size_t{1} << 32), card_(card), planned_(planned) {}

  std::unique_ptr<Products> MakeConvolution(const ProductsOptions& options) override {
    const absl::Status status = CheckConvolution(options, Properties(card_), card_.capability);
    EXPECT_TRUE(status.ok()) << status;
    ++*planned_;
    return ImitatedGpu::MakeConvolution(options);
  }

 private:
  const Card card_;
  int* const planned_;
};

struct Network {
  nn::ModelOptions options;
  int convolutions;
};

class CudnnPlansTest : public testing::TestWithParam<std::tuple<Network, Precision>> {};

TEST_P(CudnnPlansTest, ThereIsOneForEachConvolution) {
  const auto& [network, precision] = GetParam();
  for (const Card& card : {Card{"NVIDIA H100 80GB HBM3", 90, 132}, Card{"NVIDIA A100", 80, 108}}) {
    int planned = 0;
    const auto backend = MakeBackend(std::make_unique<PlanningGpu>(card, &planned), precision);
    const auto model = nn::MakeModel(network.options, *backend);
    ASSERT_TRUE(model.ok()) << model.status();
    EXPECT_EQ(planned, network.convolutions);
  }
}

nn::ModelOptions Images(const char* model, int channels, int extent, int batch_size) {
  return {.name = model,
          .channels = channels,
          .height = extent,
          .width = extent,
          .classes = 10,
          .batch_size = batch_size};
}

const Network kNetworks[] = {
    {Images("lenet5", 1, 28, 64), 2},    {Images("resnet20", 3, 32, 128), 19},
    {Images("resnet56", 3, 32, 16), 55}, {Images("vgg16", 3, 32, 16), 13},
    {Images("resnet18", 3, 224, 4), 20}, {Images("resnet50", 3, 224, 4), 53}};

INSTANTIATE_TEST_SUITE_P(Models, CudnnPlansTest,
                         testing::Combine(testing::ValuesIn(kNetworks),
                                          testing::Values(Precision::kFloat32,
                                                          Precision::kTensorFloat32,
                                                          Precision::kBFloat16)));

}  // namespace
}  // namespace grapevine::backend::cuda
