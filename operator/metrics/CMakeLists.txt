grapevine_library(operator_metrics
  SOURCES job_collector.cc operator_metrics.cc process_collector.cc work_collector.cc
  DEPS api base_metrics operator_controller operator_coordinator
  PRIVATE_DEPS fmt::fmt)
