grapevine_library(operator_topology
  SOURCES accounts.cc job_ending.cc final_evaluation.cc hub.cc job.cc job_apply.cc
    job_observe.cc job_takeover.cc lease_desk.cc member_tree.cc plan.cc job_saving.cc
  DEPS base api api_proto operator_graph operator_membership operator_progress
    absl::statusor
  PRIVATE_DEPS absl::strings fmt::fmt)
