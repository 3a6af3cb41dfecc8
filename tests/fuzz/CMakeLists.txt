# Not under ThreadSanitizer: there is one thread.
if(GRAPEVINE_GRPC AND NOT GRAPEVINE_SANITIZE STREQUAL "thread")
  # A library, since what is compiled as a test is not optimised.
  grapevine_library(tests_fuzz
    SOURCES checkpoint_fuzz.cc dataset_fuzz.cc frame_fuzz.cc coordinator_fuzz.cc kubeconfig_fuzz.cc mutator.cc pod_fuzz.cc
      record_fuzz.cc training_job_fuzz.cc watch_fuzz.cc
    DEPS operator_kube operator_training_job simulation_imitated_worker worker_checkpoint worker_builtin_dataset worker_transport_grpc
      nlohmann_json::nlohmann_json ZLIB::ZLIB
    PRIVATE_DEPS gRPC::grpc++)
  grapevine_test(fuzz_test LABELS slow SOURCES fuzz_test.cc DEPS tests_fuzz absl::strings)
endif()
