grapevine_library(operator_controller
  SOURCES api_error.cc controller.cc delaying_queue.cc event_recorder.cc event_series.cc informer.cc leader_elector.cc leader_state.cc list_watch_state.cc object_store.cc
          rate_limiter.cc reflector.cc workqueue.cc
  DEPS base api absl::status absl::statusor nlohmann_json::nlohmann_json)
