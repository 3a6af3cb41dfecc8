# Needs no GPU, like worker_builtin_backend_cuda: the tests run it on the CPU.
grapevine_library(worker_builtin_train_cuda
  SOURCES cuda_compute.cc cuda_learner.cc
  DEPS base worker_builtin_backend worker_builtin_backend_cuda worker_builtin_dataset worker_builtin_nn worker_builtin_optimizer
    worker_builtin_train)

if(GRAPEVINE_CUDA)
  grapevine_library(worker_builtin_train_cuda_gpu
    SOURCES open_compute.cc
    DEPS worker_builtin_train_cuda worker_builtin_backend_cuda_gpu)
  add_library(worker_builtin_train_cuda_kernels STATIC training_kernels.cu)
  target_include_directories(worker_builtin_train_cuda_kernels PRIVATE ${PROJECT_SOURCE_DIR})
  target_compile_options(worker_builtin_train_cuda_kernels PRIVATE --extended-lambda --expt-relaxed-constexpr)
  target_link_libraries(worker_builtin_train_cuda_gpu PRIVATE worker_builtin_train_cuda_kernels)
else()
  grapevine_library(worker_builtin_train_cuda_gpu SOURCES without_cuda.cc DEPS worker_builtin_backend_cuda worker_builtin_train)
endif()
