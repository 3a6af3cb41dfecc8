grapevine_library(worker_train
  SOURCES lease_queue.cc permutation.cc update_guard.cc
  DEPS api base
  PRIVATE_DEPS fmt::fmt)
