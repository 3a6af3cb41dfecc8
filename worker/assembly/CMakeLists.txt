grapevine_library(worker_assembly
  SOURCES compute_choice.cc environment.cc job_parts.cc job_state.cc member_credentials.cc member_report.cc slice_evaluator.cc spec_options.cc work.cc worker.cc
  DEPS worker_backend worker_checkpoint worker_control worker_dataset worker_gossip worker_driver
       worker_guest worker_links worker_metrics worker_nn worker_store worker_train worker_transport worker_wire api api_proto
       base base_tls_link
  PRIVATE_DEPS base_tls worker_backend_onednn worker_train_cuda_card worker_transport_grpc absl::strings fmt::fmt)
