# Only the pragmas: no OpenMP runtime. Without traps a comparison becomes a mask, not a branch.
set_source_files_properties(direct_convolution.cc kernels.cc packed_gradient.cc winograd_avx2.cc winograd_avx512.cc
  PROPERTIES COMPILE_OPTIONS "-fopenmp-simd;-fno-trapping-math")
grapevine_library(worker_builtin_backend_onednn
  SOURCES batch_norm.cc conv2d.cc direct_convolution.cc kernels.cc linear.cc memory.cc onednn_backend.cc
    packed_gradient.cc pool2d.cc shortcut.cc threads.cc winograd.cc winograd_avx2.cc winograd_avx512.cc
  DEPS base worker_builtin_backend absl::function_ref
  PRIVATE_DEPS DNNL::dnnl fmt::fmt ${CMAKE_DL_LIBS})
