#include <cublasLt.h>

#include "fmt/format.h"
#include "worker/builtin/backend/cuda/libraries.h"

namespace grapevine::backend::cuda {
namespace {

constexpr size_t kWorkspace = size_t{32} << 20;  // what the vendor advises for its newest GPUs

void MustFit(cublasStatus_t status) {
  if (status != CUBLAS_STATUS_SUCCESS) {
    throw LibraryError(fmt::format("cuBLASLt: {}", cublasLtGetStatusString(status)));
  }
}

// A matrix as cuBLASLt sees it: column by column. So a row-major matrix of ours is its own
// transpose there.
struct Matrix {
  int rows = 0, columns = 0;
  bool transposed = false;
};

// d := a · b. Thread-compatible.
class MatrixProduct {
 public:
  MatrixProduct(const Matrix& a, const Matrix& b, Precision precision, cublasLtEpilogue_t epilogue,
                cublasLtHandle_t handle)
      : handle_(handle) {
    const cudaDataType_t element = precision == Precision::kBFloat16 ? CUDA_R_16BF : CUDA_R_32F;
    MustFit(cublasLtMatmulDescCreate(
        &product_,
        precision == Precision::kTensorFloat32 ? CUBLAS_COMPUTE_32F_FAST_TF32 : CUBLAS_COMPUTE_32F,
        CUDA_R_32F));
    Set(CUBLASLT_MATMUL_DESC_TRANSA, a.transposed ? CUBLAS_OP_T : CUBLAS_OP_N);
    Set(CUBLASLT_MATMUL_DESC_TRANSB, b.transposed ? CUBLAS_OP_T : CUBLAS_OP_N);
    Set(CUBLASLT_MATMUL_DESC_EPILOGUE, epilogue);
    const int rows = a.transposed ? a.columns : a.rows;
    const int columns = b.transposed ? b.rows : b.columns;
    MustFit(cublasLtMatrixLayoutCreate(&a_, element, a.rows, a.columns, a.rows));
    MustFit(cublasLtMatrixLayoutCreate(&b_, element, b.rows, b.columns, b.rows));
    MustFit(cublasLtMatrixLayoutCreate(&d_, element, rows, columns, rows));

    cublasLtMatmulPreference_t preference = nullptr;
    MustFit(cublasLtMatmulPreferenceCreate(&preference));
    cublasLtMatmulPreferenceSetAttribute(preference, CUBLASLT_MATMUL_PREF_MAX_WORKSPACE_BYTES,
                                         &kWorkspace, sizeof kWorkspace);
    cublasLtMatmulHeuristicResult_t best{};
    int found = 0;
    const cublasStatus_t status = cublasLtMatmulAlgoGetHeuristic(handle_, product_, a_, b_, d_, d_,
                                                                 preference, 1, &best, &found);
    cublasLtMatmulPreferenceDestroy(preference);
    MustFit(status);
    if (found == 0) throw LibraryError("cuBLASLt: no algorithm for a linear layer");
    algorithm_ = best.algo;
  }
  ~MatrixProduct() {
    cublasLtMatrixLayoutDestroy(d_);
    cublasLtMatrixLayoutDestroy(b_);
    cublasLtMatrixLayoutDestroy(a_);
    cublasLtMatmulDescDestroy(product_);
  }
  MatrixProduct(const MatrixProduct&) = delete;
  MatrixProduct& operator=(const MatrixProduct&) = delete;

  void SetBias(const void* bias) { Set(CUBLASLT_MATMUL_DESC_BIAS_POINTER, bias); }

  void Run(const void* a, const void* b, void* d, void* workspace, Stream stream) {
    const float one = 1, zero = 0;
    const cublasStatus_t status =
        cublasLtMatmul(handle_, product_, &one, a, a_, b, b_, &zero, d, d_, d, d_, &algorithm_,
                       workspace, kWorkspace, stream);
    if (status != CUBLAS_STATUS_SUCCESS) {
      EndForFailedGpu("running a linear layer", cublasLtGetStatusString(status));
    }
  }

 private:
  template <typename Value>
  void Set(cublasLtMatmulDescAttributes_t attribute, const Value& value) {
    cublasLtMatmulDescSetAttribute(product_, attribute, &value, sizeof value);
  }

  const cublasLtHandle_t handle_;
  cublasLtMatmulDesc_t product_ = nullptr;
  cublasLtMatrixLayout_t a_ = nullptr, b_ = nullptr, d_ = nullptr;
  cublasLtMatmulAlgo_t algorithm_{};
};

// x is (samples, inputs), the weights are (outputs, inputs), y is (samples, outputs), all
// row-major.
class Linear final : public Products {
 public:
  Linear(const ProductsOptions& options, cublasLtHandle_t handle, Stream stream,
         const Workspace& workspace)
      : stream_(stream),
        workspace_(workspace),
        samples_(options.x.n),
        inputs_(static_cast<int>(options.x.size()) / samples_),
        outputs_(options.y.c),
        forward_({inputs_, outputs_, true}, {inputs_, samples_}, options.precision,
                 options.relu ? CUBLASLT_EPILOGUE_RELU_BIAS : CUBLASLT_EPILOGUE_BIAS, handle),
        input_gradient_({inputs_, outputs_}, {outputs_, samples_}, options.precision,
                        CUBLASLT_EPILOGUE_DEFAULT, handle),
        weight_gradient_({inputs_, samples_}, {outputs_, samples_, true}, options.precision,
                         CUBLASLT_EPILOGUE_DEFAULT, handle) {}

  void Forward(const void* x, const void* weight, const void* bias, void* y) override {
    forward_.SetBias(bias);
    forward_.Run(weight, x, y, workspace_.get(), stream_);
  }
  void InputGradient(const void* dy, const void* weight, void* dx) override {
    input_gradient_.Run(weight, dy, dx, workspace_.get(), stream_);
  }
  void WeightGradient(const void* x, const void* dy, void* dweight) override {
    weight_gradient_.Run(x, dy, dweight, workspace_.get(), stream_);
  }

 private:
  const Stream stream_;
  const Workspace& workspace_;
  const int samples_, inputs_, outputs_;
  MatrixProduct forward_, input_gradient_, weight_gradient_;
};

class StartedCublasLt final : public CublasLt {
 public:
  StartedCublasLt(Stream stream, Workspace& workspace) : stream_(stream), workspace_(workspace) {
    MustFit(cublasLtCreate(&handle_));
    workspace_.Reserve(kWorkspace);
  }
  ~StartedCublasLt() override { cublasLtDestroy(handle_); }

  std::unique_ptr<Products> MakeLinear(const ProductsOptions& options) override {
    return std::make_unique<Linear>(options, handle_, stream_, workspace_);
  }

 private:
  const Stream stream_;
  Workspace& workspace_;
  cublasLtHandle_t handle_ = nullptr;
};

}  // namespace

std::unique_ptr<CublasLt> StartCublasLt(Stream stream, Workspace& workspace) {
  return std::make_unique<StartedCublasLt>(stream, workspace);
}

}  // namespace grapevine::backend::cuda
