grapevine_test(conformance_api_client_local_test
  SOURCES api_client_suite.cc api_client_local_test.cc DEPS api cli_local)
grapevine_cluster_test(conformance_api_client_kube_test
  SOURCES api_client_suite.cc api_client_kube_test.cc DEPS api operator_kube)
add_library(tests_link_conformance STATIC link_conformance.cc)
target_link_libraries(tests_link_conformance PUBLIC grapevine_flags worker_links worker_store GTest::gtest)
# The kernels for the CPU, where an imitated GPU runs them.
set(cuda ${PROJECT_SOURCE_DIR}/worker/builtin/backend/cuda)
set(kernels ${cuda}/exchange_kernels.cu ${cuda}/kernels.cu ${PROJECT_SOURCE_DIR}/worker/builtin/train/cuda/training_kernels.cu)
set_source_files_properties(${kernels} PROPERTIES LANGUAGE CXX SKIP_PRECOMPILE_HEADERS ON)
add_library(tests_imitated_gpu OBJECT imitated_gpu.cc ${kernels})  # an archive would have to come before and after
target_link_libraries(tests_imitated_gpu PUBLIC worker_builtin_backend_cuda)
grapevine_test(conformance_backend_test SINGLE_THREADED
  SOURCES backend_conformance.cc backend_test.cc
  DEPS worker_builtin_nn tests_reference_backend worker_builtin_backend_onednn worker_builtin_backend_cuda tests_imitated_gpu)
grapevine_test(conformance_computes_test
  SOURCES compute_conformance.cc computes_test.cc
  DEPS worker_builtin_train worker_builtin_nn worker_driver worker_links simulation_transport tests_reference_backend worker_builtin_train_cuda
    tests_imitated_gpu)
if(GRAPEVINE_CUDA)
  grapevine_test(conformance_backend_cuda_test SINGLE_THREADED LABELS cuda
    SOURCES backend_conformance.cc backend_cuda_test.cc compute_conformance.cc cudnn_plans_test.cc imitated_gpu.cc
    DEPS worker_builtin_train worker_builtin_nn tests_reference_backend worker_builtin_train_cuda_gpu)
endif()
grapevine_test(conformance_transport_in_process_test
  SOURCES transport_conformance.cc transport_in_process_test.cc DEPS simulation_transport)
if(GRAPEVINE_GRPC)
  grapevine_test(conformance_transport_grpc_test
    SOURCES transport_conformance.cc transport_grpc_test.cc
    DEPS worker_transport_grpc api base_tls base_tls_link)
endif()
