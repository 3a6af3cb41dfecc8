grapevine_test(operator_controller_test
  SOURCES api_error_test.cc controller_test.cc delaying_queue_test.cc event_recorder_test.cc event_series_test.cc informer_test.cc leader_elector_test.cc leader_state_test.cc list_watch_state_test.cc
          object_store_test.cc rate_limiter_test.cc reflector_test.cc workqueue_test.cc
  DEPS operator_controller cli_local)
