grapevine_library(operator_assembly
  SOURCES cluster_operator.cc exec_plugin.cc job_engine.cc operate.cc
  DEPS api base base_tls_link operator_authority operator_controller operator_grpc operator_health operator_kube
    operator_metrics operator_web operator_coordinator operator_training_job
  PRIVATE_DEPS base_tls absl::strings fmt::fmt)
