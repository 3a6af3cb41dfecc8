grapevine_test(worker_script_test
  SOURCES background_pass_test.cc exchange_plan_test.cc exchange_planner_test.cc idle_cores_test.cc mapped_file_test.cc
    extrapolation_test.cc script_activity_test.cc script_notices_test.cc
    merge_test.cc script_batches_test.cc script_link_test.cc script_model_test.cc script_states_test.cc
    initial_weights_test.cc chief_news_test.cc logged_numbers_test.cc
    script_trainer_test.cc script_exchange_test.cc hand_over_state_test.cc message_fields_test.cc update_meter_test.cc
    rounded_merge_test.cc script_store_test.cc
  DEPS worker_script)
