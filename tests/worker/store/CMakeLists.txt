grapevine_test(worker_store_test
  SOURCES chunk_pool_test.cc delta_coder_test.cc host_store_test.cc movement_test.cc parameter_layout_test.cc
  DEPS worker_store)
