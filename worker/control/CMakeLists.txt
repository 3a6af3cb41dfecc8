grapevine_library(worker_control
  SOURCES coordinator_host.cc session.cc topology_client.cc
  DEPS api_proto worker_gossip worker_train base absl::statusor
  PRIVATE_DEPS api api_grpc base_tls_link nlohmann_json::nlohmann_json)
