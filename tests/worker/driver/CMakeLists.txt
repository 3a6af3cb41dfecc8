grapevine_test(worker_driver_test
  SOURCES driver_test.cc pacer_test.cc peer_log_test.cc state_driver_test.cc
  DEPS worker_driver worker_links worker_store simulation_transport fmt::fmt)
