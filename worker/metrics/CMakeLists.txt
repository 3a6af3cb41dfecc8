grapevine_library(worker_metrics
  SOURCES profile.cc worker_metrics.cc
  DEPS base base_metrics worker_builtin_train worker_gossip worker_train worker_transport absl::status absl::statusor
  PRIVATE_DEPS api fmt::fmt nlohmann_json::nlohmann_json)
