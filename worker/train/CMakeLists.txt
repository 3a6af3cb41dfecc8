grapevine_library(worker_train
  SOURCES lease_queue.cc permutation.cc
  DEPS api base worker_store
  PRIVATE_DEPS fmt::fmt)
