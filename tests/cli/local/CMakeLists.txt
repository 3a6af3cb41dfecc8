add_executable(kubelet_host kubelet_host.cc)
target_link_libraries(kubelet_host PRIVATE cli_local)

grapevine_test(cli_local_test
  SOURCES api_server_test.cc gpus_test.cc host_test.cc pod_process_test.cc
    private_file_test.cc process_kubelet_test.cc stop_signals_test.cc visible_gpus_test.cc
  DEPS cli_local)
target_compile_definitions(cli_local_test PRIVATE KUBELET_HOST="$<TARGET_FILE:kubelet_host>")
add_dependencies(cli_local_test kubelet_host)
