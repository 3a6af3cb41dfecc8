grapevine_test(operator_coordinator_test
  SOURCES coordinator_test.cc curves_test.cc even_shares_test.cc job_curves_test.cc
    final_evaluation_test.cc health_log_test.cc histogram_test.cc job_broadcast_test.cc
    job_ending_test.cc job_evaluations_test.cc job_health_test.cc job_leasing_test.cc job_rates_test.cc
    job_saving_test.cc job_takeover_test.cc job_test.cc job_views_test.cc lease_dispatcher_test.cc
    loss_monitor_test.cc member_tree_test.cc plan_test.cc rate_window_test.cc registrant_views_test.cc
    registration_test.cc stall_detector_test.cc stats_aggregator_test.cc update_monitor_test.cc
    worker_start_test.cc
  DEPS operator_coordinator)
