# These sources need neither a GPU nor the vendor's headers. Every preset builds them: the tests run them on the CPU.
grapevine_library(worker_builtin_backend_cuda
  SOURCES batch_norm.cc conv2d.cc cuda_backend.cc device_links.cc device_store.cc linear.cc memory.cc pool2d.cc shortcut.cc
  DEPS base worker_builtin_backend worker_links worker_store worker_wire)

if(GRAPEVINE_CUDA)
  add_library(worker_builtin_backend_cuda_kernels STATIC exchange_kernels.cu kernels.cu)
  target_include_directories(worker_builtin_backend_cuda_kernels PRIVATE ${PROJECT_SOURCE_DIR})
  target_compile_options(worker_builtin_backend_cuda_kernels PRIVATE --extended-lambda --expt-relaxed-constexpr)

  grapevine_library(worker_builtin_backend_cuda_gpu
    SOURCES cublaslt_linear.cc cuda_device.cc cudnn_convolution.cc nccl_group.cc nccl_link.cc thread_stacks.cc
    DEPS base worker_builtin_backend worker_builtin_backend_cuda worker_links
    PRIVATE_DEPS worker_builtin_backend_cuda_kernels grapevine_cuda fmt::fmt)
endif()
