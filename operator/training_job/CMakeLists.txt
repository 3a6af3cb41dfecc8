grapevine_library(operator_training_job
  SOURCES adoption.cc apply.cc claims.cc companions.cc completion.cc creation_pause.cc decide.cc
    disruption_tally.cc elasticity.cc failure_policy.cc giving_way.cc graph_record.cc hindrances.cc job_status.cc
    learning.cc lost_nodes.cc make_pod.cc models_apart.cc named_templates.cc news.cc node_patience.cc pod_group.cc
    pod_reader.cc saving.cc training_job_reconciler.cc turns.cc upkeep.cc view_reconciler.cc
  DEPS base api operator_graph operator_membership operator_controller operator_coordinator
  PRIVATE_DEPS fmt::fmt)
