grapevine_test(cli_nodes_test
  SOURCES credentials_folder_test.cc fingerprints_test.cc head_authority_test.cc head_state_test.cc
    join_credentials_test.cc listen_options_test.cc message_checks_test.cc node_registry_test.cc pod_mirror_test.cc
    pod_setup_test.cc worker_files_test.cc
  DEPS cli_nodes cli_local fmt::fmt)
grapevine_test(cli_nodes_modes_test SINGLE_THREADED SOURCES head_state_file_test.cc
  DEPS cli_nodes tests_failing_volume)
if(GRAPEVINE_GRPC)
  grapevine_test(cli_nodes_join_test SOURCES joined_run_test.cc DEPS cli_run base_tls fmt::fmt)
  target_compile_definitions(cli_nodes_join_test PRIVATE GRAPEVINE_VERSION="${PROJECT_VERSION}")
endif()
