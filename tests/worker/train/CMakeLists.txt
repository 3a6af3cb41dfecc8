grapevine_test(worker_train_test
  SOURCES lease_queue_test.cc permutation_test.cc random_stream_test.cc update_guard_test.cc
  DEPS worker_train)
