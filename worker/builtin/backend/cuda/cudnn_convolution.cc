#include <cudnn_frontend.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdlib>
#include <functional>
#include <limits>
#include <map>
#include <span>
#include <tuple>
#include <utility>

#include "base/log.h"
#include "base/mutex.h"
#include "fmt/format.h"
#include "worker/builtin/backend/cuda/cuda_device.h"
#include "worker/builtin/backend/cuda/kernels.h"
#include "worker/builtin/backend/cuda/libraries.h"
#include "worker/builtin/backend/cuda/memory.h"
#include "worker/builtin/backend/element.h"

namespace grapevine::backend::cuda {
namespace {

namespace fe = cudnn_frontend;

enum class Product { kForward, kInputGradient, kWeightGradient };

std::span<const Product> ProductsOf(const ProductsOptions& options) {
  static constexpr Product kAll[] = {Product::kForward, Product::kWeightGradient,
                                     Product::kInputGradient};
  return std::span(kAll).first(options.input_gradient ? 3 : 2);
}

// Ids of the tensors of a plan.
enum Operand : int64_t { kX = 1, kWeight = 2, kY = 3 };

// Without tensor cores the fastest plans need much workspace.
int64_t MostWorkspace(Precision precision, size_t gpu_memory) {
  constexpr int64_t kLeast = int64_t{1} << 30;
  if (precision != Precision::kFloat32) return kLeast;
  return std::clamp(static_cast<int64_t>(gpu_memory / 16), kLeast, 4 * kLeast);
}

void MustFit(fe::error_t error) {
  if (error.is_bad()) throw LibraryError(fmt::format("cuDNN: {}", error.get_message()));
}

// Times work by the GPU's own clock. Thread-compatible.
class Stopwatch {
 public:
  Stopwatch() {
    cudaEventCreate(&begin_);
    cudaEventCreate(&end_);
  }
  ~Stopwatch() {
    cudaEventDestroy(begin_);
    cudaEventDestroy(end_);
  }
  Stopwatch(const Stopwatch&) = delete;
  Stopwatch& operator=(const Stopwatch&) = delete;

  // Milliseconds that `work` took on the stream; infinite if it was refused.
  float Time(Stream stream, const std::function<bool()>& work) {
    float taken = 0;
    cudaEventRecord(begin_, stream);
    const bool began = work();
    cudaEventRecord(end_, stream);
    const bool ended = cudaEventSynchronize(end_) == cudaSuccess &&
                       cudaEventElapsedTime(&taken, begin_, end_) == cudaSuccess;
    cudaGetLastError();  // clears a refusal; an error that broke the GPU stays
    return began && ended ? taken : std::numeric_limits<float>::infinity();
  }

 private:
  cudaEvent_t begin_ = nullptr, end_ = nullptr;
};

struct AbsentGpu {
  std::shared_ptr<const fe::DeviceProperties> properties;
  int capability = 0;
};

// One product of a convolution, ready to run. `gpu` is null for this machine's GPU.
class Plan {
 public:
  Plan(const ProductsOptions& options, Product product, int64_t most_workspace,
       cudnnHandle_t handle, const AbsentGpu* gpu) {
    const bool bfloat16 = options.precision == Precision::kBFloat16;
    const auto element = bfloat16 ? fe::DataType_t::BFLOAT16 : fe::DataType_t::FLOAT;
    graph_.set_io_data_type(element)
        .set_intermediate_data_type(fe::DataType_t::FLOAT)
        .set_compute_data_type(fe::DataType_t::FLOAT);
    if (gpu != nullptr) {
      graph_.set_device_properties(gpu->properties).set_sm_version(gpu->capability);
    }
    const Shape weight{options.y.c, options.x.c, options.kernel, options.kernel};

    std::shared_ptr<fe::graph::Tensor_attributes> out;
    switch (product) {
      case Product::kForward:
        out = graph_.conv_fprop(Tensor(kX, options.x), Tensor(kWeight, weight),
                                Geometry<fe::graph::Conv_fprop_attributes>(options));
        break;
      case Product::kInputGradient:
        out = graph_.conv_dgrad(Tensor(kY, options.y), Tensor(kWeight, weight),
                                Geometry<fe::graph::Conv_dgrad_attributes>(options));
        break;
      case Product::kWeightGradient:
        out = graph_.conv_wgrad(Tensor(kY, options.y), Tensor(kX, options.x),
                                Geometry<fe::graph::Conv_wgrad_attributes>(options));
        break;
    }
    const std::pair<Operand, Shape> made = product == Product::kForward ? std::pair(kY, options.y)
                                           : product == Product::kInputGradient
                                               ? std::pair(kX, options.x)
                                               : std::pair(kWeight, weight);
    out->set_output(true)
        .set_uid(made.first)
        .set_data_type(element)
        .set_dim(Dimensions(made.second))
        .set_stride(Strides(made.second));

    MustFit(graph_.validate());
    MustFit(handle != nullptr ? graph_.build_operation_graph(handle)
                              : graph_.build_operation_graph());
    MustFit(graph_.create_execution_plans({fe::HeurMode_t::A, fe::HeurMode_t::FALLBACK}));
    graph_.deselect_workspace_greater_than(most_workspace);
    if (options.precision == Precision::kFloat32) {
      graph_.deselect_numeric_notes(
          {fe::NumericalNote_t::TENSOR_CORE, fe::NumericalNote_t::DOWN_CONVERT_INPUTS});
    }
    MustFit(graph_.check_support());
    MustFit(graph_.build_plans(fe::BuildPlanPolicy_t::HEURISTICS_CHOICE));
  }

  // Runs some plans, each in memory of its own, and returns the fastest on this GPU. Skips a plan
  // that is refused. Any of them may be in use afterwards.
  int64_t FindFastest(const ProductsOptions& options, cudnnHandle_t handle, Device& device) {
    int64_t fastest = -1, tried = 0;
    float least = std::numeric_limits<float>::infinity();
    for (int64_t i = 0; i < graph_.get_execution_plan_count() && tried < kPlansTried; ++i) {
      if (graph_.build_plan_at_index(i).is_bad()) continue;
      ++tried;
      if (fastest < 0) fastest = i;  // the heuristics' choice, unless another is clearly better
      const float taken = Time(i, options, handle, device);
      if (taken < 0.95f * least) {
        fastest = i;
        least = taken;
      }
    }
    return fastest;
  }
  // If the plan cannot be built, the one in use stays.
  void Use(int64_t index) { (void)graph_.build_plan_at_index(index); }

  size_t workspace() const { return static_cast<size_t>(graph_.get_workspace_size()); }

  void Run(cudnnHandle_t handle, void* x, void* weight, void* y, void* workspace) {
    std::unordered_map<int64_t, void*> operands = {{kX, x}, {kWeight, weight}, {kY, y}};
    fe::error_t error = graph_.execute(handle, operands, workspace);
    if (error.is_bad()) EndForFailedGpu("running a convolution", error.get_message());
  }

 private:
  static constexpr int kPlansTried = 8;

  // Milliseconds of the fastest of many runs: the first one also loads the code, and others may be
  // interrupted by another process on the GPU. Infinite if there is no memory for them or one is
  // refused.
  float Time(int64_t index, const ProductsOptions& options, cudnnHandle_t handle, Device& device) {
    constexpr int kLeastRuns = 3, kMostRuns = 10;
    constexpr float kEnough = 50;  // milliseconds in all
    constexpr float kNever = std::numeric_limits<float>::infinity();
    const size_t element = options.precision == Precision::kBFloat16 ? 2 : 4;
    const size_t weights = size_t{1} * options.y.c * options.x.c * options.kernel * options.kernel;
    float best = kNever;
    Stopwatch watch;
    try {
      const Buffer<std::byte> x(options.x.size() * element, device),
          weight(weights * element, device), y(options.y.size() * element, device),
          workspace(graph_.get_workspace_size_plan_at_index(index), device);
      float spent = 0;
      for (int run = 0; run < kLeastRuns || (run < kMostRuns && spent < kEnough); ++run) {
        const float taken = watch.Time(device.stream(), [&] {
          std::unordered_map<int64_t, void*> operands = {
              {kX, x.get()}, {kWeight, weight.get()}, {kY, y.get()}};
          return graph_.execute_plan_at_index(handle, operands, workspace.get(), index).is_good();
        });
        if (taken == kNever) return kNever;
        best = std::min(best, taken);
        spent += taken;
      }
    } catch (const OutOfMemory&) {
      return kNever;
    }
    return best;
  }

  std::shared_ptr<fe::graph::Tensor_attributes> Tensor(Operand uid, const Shape& shape) {
    return graph_.tensor(fe::graph::Tensor_attributes()
                             .set_uid(uid)
                             .set_dim(Dimensions(shape))
                             .set_stride(Strides(shape)));
  }

  static std::vector<int64_t> Dimensions(const Shape& s) { return {s.n, s.c, s.h, s.w}; }
  static std::vector<int64_t> Strides(const Shape& s) {
    return {int64_t{s.c} * s.h * s.w, 1, int64_t{s.c} * s.w, s.c};
  }

  template <typename Attributes>
  static Attributes Geometry(const ProductsOptions& options) {
    Attributes attributes;
    attributes.set_padding({options.padding, options.padding})
        .set_stride({options.stride, options.stride})
        .set_dilation({1, 1});
    return attributes;
  }

  fe::graph::Graph graph_;
};

// Layers of the same shape share their plans.
using Plans = std::array<std::shared_ptr<Plan>, 3>;

// Shared by the convolutions of a GPU.
struct Library {
  Device& device;
  Workspace& workspace;
  cudnnHandle_t handle = nullptr;
  std::chrono::duration<double> choosing{};  // time spent choosing plans, until it is logged
};

class Convolution final : public Products {
 public:
  Convolution(const ProductsOptions& options, Plans plans, Library& library)
      : options_(options),
        plans_(std::move(plans)),
        stream_(library.device.stream()),
        library_(library) {}

  void Forward(const void* x, const void* weight, const void* bias, void* y) override {
    const double choosing = std::exchange(library_.choosing, {}).count();
    if (choosing > 0) LogInfo("found the fastest plans for convolutions in {:.1f} s", choosing);
    Run(Product::kForward, x, weight, y);
    if (bias == nullptr && !options_.relu) return;
    if (options_.precision == Precision::kBFloat16) {
      AddBias(stream_, static_cast<const BFloat16*>(bias), options_.y, options_.relu,
              static_cast<BFloat16*>(y));
    } else {
      AddBias(stream_, static_cast<const float*>(bias), options_.y, options_.relu,
              static_cast<float*>(y));
    }
  }
  void InputGradient(const void* dy, const void* weight, void* dx) override {
    Run(Product::kInputGradient, dx, weight, dy);
  }
  void WeightGradient(const void* x, const void* dy, void* dweight) override {
    Run(Product::kWeightGradient, x, dweight, dy);
  }

 private:
  void Run(Product product, const void* x, const void* weight, const void* y) {
    plans_[static_cast<size_t>(product)]->Run(library_.handle, const_cast<void*>(x),
                                              const_cast<void*>(weight), const_cast<void*>(y),
                                              library_.workspace.get());
  }

  const ProductsOptions options_;
  const Plans plans_;
  const Stream stream_;
  Library& library_;
};

using Key = std::tuple<int, int, int, int, int, int, int, int, Precision>;

// The plans that were found to be the fastest. The GPUs of a process share them, since they are
// mostly of the same kind.
struct Choices {
  Mutex mutex;
  std::map<std::pair<Key, Product>, int64_t> fastest ABSL_GUARDED_BY(mutex);  // 0: the heuristics'
  std::chrono::duration<double> spent ABSL_GUARDED_BY(mutex){};
};

class StartedCudnn final : public Cudnn {
 public:
  StartedCudnn(Device& device, Workspace& workspace)
      : library_{.device = device, .workspace = workspace} {
    MustStart(cudnnCreate(&library_.handle));
    MustStart(cudnnSetStream(library_.handle, device.stream()));
  }
  ~StartedCudnn() override { cudnnDestroy(library_.handle); }

  std::unique_ptr<Products> MakeConvolution(const ProductsOptions& options) override {
    const Shape& x = options.x;
    const Key key{x.n,
                  x.c,
                  x.h,
                  x.w,
                  options.y.c,
                  options.kernel,
                  options.stride,
                  options.padding,
                  options.precision};
    Plans& plans = plans_[key];
    for (const Product product : ProductsOf(options)) {
      std::shared_ptr<Plan>& plan = plans[static_cast<size_t>(product)];
      if (plan == nullptr) plan = MakePlan(key, options, product);
      library_.workspace.Reserve(plan->workspace());
    }
    return std::make_unique<Convolution>(options, plans, library_);
  }

 private:
  static void MustStart(cudnnStatus_t status) {
    if (status != CUDNN_STATUS_SUCCESS) {
      throw LibraryError(fmt::format("cannot initialize cuDNN: {}", cudnnGetErrorString(status)));
    }
  }

  std::shared_ptr<Plan> MakePlan(const Key& key, const ProductsOptions& options, Product product) {
    using Clock = std::chrono::steady_clock;
    const int64_t most_workspace =
        MostWorkspace(options.precision, library_.device.Memory().second);
    auto plan = std::make_shared<Plan>(options, product, most_workspace, library_.handle, nullptr);
    static const bool tries = std::getenv("GRAPEVINE_CUDNN_HEURISTICS") == nullptr;
    if (!tries || options.y.size() * options.x.c * options.kernel * options.kernel < kWorthTrying) {
      return plan;
    }
    static auto* const choices = new Choices;
    MutexLock lock(choices->mutex);
    const auto [choice, is_new] = choices->fastest.try_emplace({key, product}, 0);
    if (is_new && choices->spent < kMostSpent) {
      const Clock::time_point begin = Clock::now();
      choice->second = plan->FindFastest(options, library_.handle, library_.device);
      library_.choosing += Clock::now() - begin;
      choices->spent += Clock::now() - begin;
    }
    plan->Use(choice->second);
    return plan;
  }

  // Multiplications. With fewer, starting a plan takes as long as running it.
  static constexpr size_t kWorthTrying = size_t{1} << 32;
  // Limit for a process, before its first step. After that the heuristics' choice is good enough.
  static constexpr std::chrono::seconds kMostSpent{10};

  Library library_;
  std::map<Key, Plans> plans_;
};

}  // namespace

std::unique_ptr<Cudnn> StartCudnn(Device& device, Workspace& workspace) {
  return std::make_unique<StartedCudnn>(device, workspace);
}

absl::Status CheckConvolution(const ProductsOptions& options, const std::string& gpu,
                              int capability) {
  try {
    auto properties = std::make_shared<fe::DeviceProperties>();
    MustFit(properties->deserialize({gpu.begin(), gpu.end()}));
    const AbsentGpu absent{.properties = properties, .capability = capability};
    const int64_t most_workspace = MostWorkspace(options.precision, 0);
    for (const Product product : ProductsOf(options)) {
      Plan(options, product, most_workspace, nullptr, &absent);
    }
  } catch (const LibraryError& error) {
    return absl::InternalError(error.what());
  }
  return absl::OkStatus();
}

}  // namespace grapevine::backend::cuda
