grapevine_test(operator_coordinator_test
  SOURCES stats_aggregator_test.cc coordinator_test.cc final_evaluation_test.cc histogram_test.cc job_ending_test.cc
    job_saving_test.cc job_test.cc lease_dispatcher_test.cc loss_monitor_test.cc member_tree_test.cc plan_test.cc
    health_log_test.cc rate_window_test.cc speaker_test.cc update_monitor_test.cc
    job_progress_test.cc stall_detector_test.cc
  DEPS operator_coordinator)
