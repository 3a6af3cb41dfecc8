if(GRAPEVINE_GRPC)
  grapevine_test(worker_assembly_test
    SOURCES compute_choice_test.cc environment_test.cc task_queue_test.cc member_credentials_test.cc member_report_test.cc
      partners_test.cc slice_evaluator_test.cc spec_options_test.cc transfer_progress_test.cc
    DEPS worker_assembly base_tls simulation_transport)
  grapevine_test(worker_assembly_gpu_test SOURCES job_parts_test.cc
    DEPS worker_assembly worker_builtin_train_cuda simulation_transport tests_imitated_gpu fmt::fmt)
else()
  # The rest links gRPC; what has a thread of its own is what ThreadSanitizer is to see.
  grapevine_test(worker_assembly_test SOURCES task_queue_test.cc DEPS base)
endif()
