grapevine_library(operator_grpc
  SOURCES topology_service.cc
  DEPS base base_grpc_listener base_tls_link operator_authority operator_coordinator
  PRIVATE_DEPS api_grpc base_tls fmt::fmt)
