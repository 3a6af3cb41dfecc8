grapevine_library(worker_assembly
  SOURCES compute_choice.cc environment.cc job_parts.cc job_state.cc member_credentials.cc member_report.cc
    slice_evaluator.cc spec_options.cc work.cc worker.cc
  DEPS worker_builtin_backend worker_checkpoint worker_control worker_builtin_dataset worker_gossip worker_driver
       worker_script worker_links worker_metrics worker_builtin_nn worker_store worker_builtin_train worker_transport worker_wire api api_proto
       base base_tls_link
  PRIVATE_DEPS base_tls worker_builtin_backend_onednn worker_builtin_train_cuda_gpu worker_transport_grpc absl::strings fmt::fmt)
