grapevine_test(operator_training_job_test
  SOURCES adoption_test.cc algorithm_test.cc apply_test.cc claims_test.cc companions_test.cc completion_test.cc
    creation_pause_test.cc disruption_tally_test.cc elasticity_test.cc failure_policy_test.cc giving_way_test.cc
    graph_record_test.cc hindrances_test.cc job_end_test.cc job_scenario_test.cc job_status_test.cc learning_test.cc lost_nodes_test.cc
    make_pod_test.cc models_apart_test.cc named_templates_test.cc news_test.cc node_patience_test.cc pod_group_test.cc
    pod_reader_test.cc saving_test.cc script_job_test.cc training_job_reconciler_test.cc turns_test.cc upkeep_test.cc worker_groups_test.cc
  DEPS operator_training_job cli_local simulation_imitated_worker)
