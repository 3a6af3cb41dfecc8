grapevine_library(worker_store
  SOURCES chunk_pool.cc delta_coder.cc host_store.cc movement.cc parameter_layout.cc
  DEPS base worker_wire)
