grapevine_library(worker_builtin_train
  SOURCES compute.cc evaluation.cc host_learner.cc network_trainer.cc sgd_step.cc
  DEPS api base worker_builtin_backend worker_builtin_dataset worker_builtin_nn worker_builtin_optimizer worker_links
    worker_store worker_train
  PRIVATE_DEPS fmt::fmt)
add_subdirectory(cuda)
