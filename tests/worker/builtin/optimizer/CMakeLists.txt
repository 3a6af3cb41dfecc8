grapevine_test(worker_builtin_optimizer_test SINGLE_THREADED
  SOURCES clip_test.cc schedule_test.cc sgd_test.cc DEPS worker_builtin_optimizer)
