grapevine_protocol(machine.proto cli_nodes_proto cli_nodes_grpc_service)

grapevine_library(cli_nodes
  SOURCES credentials_folder.cc fingerprints.cc head_authority.cc head_state.cc head_state_file.cc join_credentials.cc
    listen_options.cc message_checks.cc node_registry.cc pod_mirror.cc pod_setup.cc worker_files.cc
  DEPS api base cli_files cli_local cli_nodes_proto cli_output cli_slurm operator_authority operator_controller
  PRIVATE_DEPS base_tls absl::strings fmt::fmt)

if(GRAPEVINE_GRPC)
  set_source_files_properties(joined_run.cc listener.cc PROPERTIES
    COMPILE_DEFINITIONS GRAPEVINE_VERSION="${PROJECT_VERSION}")
  # A target of its own: linking gRPC adds -pthread, and then the precompiled header cannot be used.
  grapevine_library(cli_nodes_grpc
    SOURCES run_client.cc run_service.cc
    DEPS base base_tls_link cli_nodes_proto
    PRIVATE_DEPS base_tls cli_nodes_grpc_service fmt::fmt)
  grapevine_library(cli_nodes_join
    SOURCES join.cc joined_run.cc listener.cc
    DEPS cli_nodes cli_nodes_grpc operator_assembly operator_training_job
    PRIVATE_DEPS base_tls absl::strings fmt::fmt)
endif()
