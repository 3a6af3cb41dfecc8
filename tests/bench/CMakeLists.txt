add_executable(average_bench average_bench.cc)
target_link_libraries(average_bench PRIVATE worker_driver worker_script worker_store worker_wire
  benchmark::benchmark_main)

add_executable(nn_bench nn_bench.cc)
target_link_libraries(nn_bench PRIVATE worker_builtin_nn worker_builtin_optimizer worker_builtin_backend_onednn DNNL::dnnl
  benchmark::benchmark_main)

add_executable(learner_bench learner_bench.cc)
target_link_libraries(learner_bench PRIVATE
  grapevine_flags worker_builtin_train worker_builtin_train_cuda_gpu worker_builtin_backend_onednn CLI11::CLI11 fmt::fmt)

add_executable(coordinator_bench coordinator_bench.cc)
target_link_libraries(coordinator_bench PRIVATE operator_training_job grapevine_flags)

if(GRAPEVINE_GRPC)
  add_executable(exchange_bench exchange_bench.cc raw_duplex.cc watched_transport.cc)
  target_link_libraries(exchange_bench PRIVATE
    grapevine_flags api base_tls base_tls_link worker_builtin_train_cuda_gpu worker_driver
    worker_links worker_store worker_builtin_train worker_transport_grpc CLI11::CLI11 fmt::fmt)

  add_executable(many_bench many_bench.cc)
  target_link_libraries(many_bench PRIVATE
    grapevine_flags worker_driver worker_links worker_store worker_transport_grpc CLI11::CLI11 fmt::fmt)

  add_executable(cluster_bench cluster_bench.cc bench_plane.cc ../programs/operator_process.cc)
  target_link_libraries(cluster_bench PRIVATE
    grapevine_flags tests_control_plane operator_kube operator_training_job CLI11::CLI11 fmt::fmt GTest::gtest)
  target_compile_definitions(cluster_bench PRIVATE GRAPEVINE_BINARY="$<TARGET_FILE:grapevine>")
  add_dependencies(cluster_bench grapevine)

  add_executable(members_bench members_bench.cc bench_plane.cc ../programs/operator_process.cc)
  target_link_libraries(members_bench PRIVATE
    grapevine_flags tests_control_plane simulation_imitated_worker api_grpc base_tls_link operator_kube operator_training_job
    absl::strings CLI11::CLI11 fmt::fmt GTest::gtest gRPC::grpc++)
  target_compile_definitions(members_bench PRIVATE GRAPEVINE_BINARY="$<TARGET_FILE:grapevine>")
  add_dependencies(members_bench grapevine)
endif()

if(GRAPEVINE_GRPC AND NOT GRAPEVINE_SANITIZE)  # a smoke test, which runs learner_bench and exchange_bench too
  add_test(NAME bench_peers COMMAND python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/peers.py --build ${PROJECT_BINARY_DIR}
    --alone --rounds 1 --seconds 0.1 lenet5 small-exchange)
  # Beside other tests an exchange may time out, which it counts as an error.
  set_tests_properties(bench_peers PROPERTIES TIMEOUT 120 LABELS "processes;slow" RUN_SERIAL ON)

  set(python python3 -B ${PROJECT_SOURCE_DIR}/tests/python/in_environment.py "${GRAPEVINE_PYTHON}" torch)
  add_test(NAME bench_large COMMAND ${python} ${CMAKE_CURRENT_SOURCE_DIR}/large.py --build ${PROJECT_BINARY_DIR}
    --nodes 1 --parameters 8e6 --warm-up-steps 20 --steps 40)
  add_test(NAME bench_gpt COMMAND ${python} ${CMAKE_CURRENT_SOURCE_DIR}/gpt.py --size tiny
    --grapevine $<TARGET_FILE:grapevine>)
  add_test(NAME bench_learning COMMAND ${python} ${CMAKE_CURRENT_SOURCE_DIR}/learning.py gpt
    --workers 2 --steps 40 --seeds 1)
  set_tests_properties(bench_large bench_gpt bench_learning PROPERTIES TIMEOUT 300 SKIP_RETURN_CODE 77
    LABELS "python;slow" RUN_SERIAL ON
    ENVIRONMENT "GRAPEVINE_PROGRAMS=${PROJECT_BINARY_DIR};PYTHONPATH=${PROJECT_SOURCE_DIR}/python")
endif()
