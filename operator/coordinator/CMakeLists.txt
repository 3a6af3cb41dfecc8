grapevine_library(operator_coordinator
  SOURCES chief_role.cc coordinator.cc curves.cc final_evaluation.cc health_log.cc job.cc job_broadcast.cc
    job_curves.cc job_ending.cc
    job_evaluations.cc job_health.cc job_leasing.cc job_rates.cc job_saving.cc job_takeover.cc job_views.cc
    lease_dispatcher.cc member_tree.cc plan.cc registrant_views.cc registration.cc stall_detector.cc stats_aggregator.cc update_monitor.cc
    worker_start.cc
  DEPS base api api_proto operator_graph operator_membership operator_progress
    absl::statusor
  PRIVATE_DEPS absl::strings fmt::fmt)
