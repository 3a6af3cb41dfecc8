grapevine_library(operator_coordinator
  SOURCES stats_aggregator.cc coordinator.cc final_evaluation.cc health_log.cc job.cc job_apply.cc job_ending.cc
    job_observe.cc job_saving.cc job_takeover.cc lease_dispatcher.cc member_tree.cc plan.cc update_monitor.cc
    chief_role.cc job_progress.cc stall_detector.cc
  DEPS base api api_proto operator_graph operator_membership operator_progress
    absl::statusor
  PRIVATE_DEPS absl::strings fmt::fmt)
