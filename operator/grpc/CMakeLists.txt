grapevine_library(operator_grpc
  SOURCES run_client.cc run_service.cc topology_service.cc
  DEPS api_machine operator_authority base base_grpc_listener base_tls_link operator_topology
  PRIVATE_DEPS api_grpc api_machine_grpc base_tls fmt::fmt)
