grapevine_library(worker_train
  SOURCES compute.cc evaluation.cc host_learner.cc lease_queue.cc network_trainer.cc sgd_step.cc
  DEPS worker_backend worker_nn worker_dataset worker_links worker_optimizer worker_store api
       base
  PRIVATE_DEPS fmt::fmt)
add_subdirectory(cuda)
